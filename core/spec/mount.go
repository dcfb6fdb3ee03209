package spec

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

// mountSchemas are the kinds of mounts.
var mountSchemas = map[string]*hcl.BodySchema{
	"config": {
		Attributes: []hcl.AttributeSchema{{Name: "config", Required: true}, {Name: "path", Required: true}, {Name: "mode"}},
	},
	"secret": secretMountSchema,
}

func (s *serviceDecoder) mounts() {
	for _, block := range s.content.Blocks.OfType("mount") {
		schema := mountSchemas[block.Labels[0]]
		if schema == nil {
			s.addError("Unknown kind of mount",
				fmt.Sprintf(`%q is not a kind of mount. Use mount "config" or mount "secret".`, block.Labels[0]),
				block.LabelRanges[0])
			continue
		}
		content, diags := block.Body.Content(schema)
		s.add(diags)
		f := &fields{evaluation: s.evaluation, path: s.at("mount", ""), content: content, body: block.DefRange}
		at := f.text("path", "")
		f.path = s.at("mount", cleanPath(at))
		if first, twice := s.places.exact(f.path); twice {
			s.duplicate("mount", at, block.DefRange, first)
			continue
		}
		s.places.put(block.DefRange, f.path...)
		if attr, ok := content.Attributes["path"]; ok {
			s.places.put(attr.Expr.Range(), s.at("mount", cleanPath(at), "path")...)
		}
		if schema == secretMountSchema {
			s.secretMount(f, at)
			continue
		}
		m := core.Mount{Path: at, Mode: f.mode()}
		v, rng, ok := f.value("config", cty.String)
		if ok {
			m.Config = v.AsString()
			m.Digest, ok = s.digests[m.Config]
			if !ok {
				s.addError("Unknown config", unknownConfig(s.digests, m.Config), rng)
			}
			m.Calls, m.ServiceValues, m.Values = s.calls[m.Config], s.listedValues(m.Config), s.values[m.Config]
		}
		s.spec.Mounts = append(s.spec.Mounts, m)
	}
}

// mode reads the permissions of a mounted file; 0: the default.
func (f *fields) mode() uint32 {
	text, rng, ok := f.value("mode", cty.String)
	if !ok {
		return 0
	}
	mode, err := strconv.ParseUint(strings.TrimPrefix(text.AsString(), "0o"), 8, 32)
	if err != nil || mode == 0 || mode > 0o777 {
		f.addError("Invalid mode",
			fmt.Sprintf(`%q is not a valid mode. Write octal digits, for example "0400".`, text.AsString()), rng)
		return 0
	}
	return uint32(mode)
}

func (s *serviceChecker) mounts() {
	seen := map[string]bool{}
	var paths []string
	for _, m := range s.spec.Mounts {
		paths = append(paths, m.Path)
	}
	for _, m := range s.spec.SecretMounts {
		paths = append(paths, m.Path)
	}
	for _, at := range paths {
		if why := mountPathFault(at); why != "" {
			s.fault("Invalid path",
				fmt.Sprintf("The path of a mount must be relative to the directory of the instance, and inside of it: %q %s.",
					at, why), "mount", at, "path")
		}
		if seen[at] {
			s.fault("Declared twice", fmt.Sprintf("Two mounts have the path %q.", at), "mount", at)
		}
		seen[at] = true
	}
	for _, m := range s.spec.Mounts {
		isSecret := len(m.Secrets()) > 0
		if isSecret {
			s.secretMode(m.Mode, m.Path)
		}
		if !isSecret && (m.Mode > 0o777 || m.Mode != 0 && m.Mode&0o444 != 0o444) {
			s.fault("Invalid mode",
				fmt.Sprintf(`With the mode %04o, not every user can read the config. Use "0444", or "0555" for a program. `+
					`A file that only the instance may read is a secret.`, m.Mode), "mount", m.Path, "mode")
		}
		if !isSecret && m.Mode&0o022 != 0 {
			s.fault("Invalid mode",
				fmt.Sprintf("With the mode %04o, the instance could change the config. For a file that it writes, use a volume.",
					m.Mode), "mount", m.Path, "mode")
		}
		switch digest, ok := s.digests[m.Config]; {
		case !ok:
			s.fault("Unknown config", unknownConfig(s.digests, m.Config), "mount", m.Path, "config")
		case digest != m.Digest:
			s.fault("Wrong digest",
				fmt.Sprintf("The mount has the digest %[2]q of the config %[1]q, but the digest in the set is %[3]q.",
					m.Config, m.Digest, digest), "mount", m.Path, "digest")
		}
	}
	s.mountCalls()
	for _, at := range paths {
		for dir := path.Dir(at); dir != "." && dir != "/"; dir = path.Dir(dir) {
			if seen[dir] {
				s.fault("Conflicting mounts",
					fmt.Sprintf("Another mount makes %q a file, so it cannot contain this path.", dir), "mount", at)
			}
		}
	}
}

func mountPathFault(p string) string {
	switch {
	case p == "" || p == ".":
		return "is not a file name"
	case strings.HasPrefix(p, "/"):
		return fmt.Sprintf("is absolute; in a container, %q is the same file", strings.TrimLeft(path.Clean(p), "/"))
	case path.Clean(p) == ".." || strings.HasPrefix(path.Clean(p), "../"):
		return "is outside of it"
	case path.Clean(p) != p:
		return fmt.Sprintf("must be written as %q", path.Clean(p))
	case strings.ContainsFunc(p, unicode.IsControl):
		return "has control characters"
	case len(p) > 1024:
		return "is longer than 1024 bytes"
	}
	return ""
}

// cleanPath formats the path of a mount in the canonical way. The checks still recognise paths that leave the
// directory.
func cleanPath(p string) string {
	if p == "" {
		return ""
	}
	return path.Clean(p)
}

func normaliseMounts(s *core.Spec) {
	s.Mounts = slices.Clone(s.Mounts)
	for i := range s.Mounts {
		s.Mounts[i].Path = cleanPath(s.Mounts[i].Path)
		s.Mounts[i].ServiceValues = sortedValues(s.Mounts[i].ServiceValues)
	}
	s.Mounts = sorted(s.Mounts, func(a, b core.Mount) int { return strings.Compare(a.Path, b.Path) })
}

func (f *flattener) mounts(s *core.Spec) {
	for _, m := range s.Mounts {
		text := core.ConfigID(m.Config, m.Digest)
		if m.Mode != 0 {
			text += fmt.Sprintf(", mode %04o", m.Mode)
		}
		f.add("mount."+m.Path, text)
	}
}
