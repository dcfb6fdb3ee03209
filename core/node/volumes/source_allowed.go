package volumes

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// CheckDeclared refuses the sources that this node does not allow for a service, before an instance needs them. An
// allowed directory may be missing: it could be mounted later.
func (v *Config) CheckDeclared(service string, declared []core.VolumeSpec) error {
	for i := range declared {
		d := &declared[i]
		if d.Source == "" {
			continue
		}
		use := &volumedir.Use{Service: service, Volume: d.Name, Source: d.Source, Resolved: d.Source}
		if d.EngineName() == "" {
			use.Resolved = resolveExisting(d.Source)
		}
		if err := v.checkAllowed(use); err != nil {
			return core.Errorf(core.CodeInvalid, "volume %q: %w", d.Name, err)
		}
	}
	return nil
}

// resolveExisting resolves the symbolic links in the part of a path that exists.
func resolveExisting(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveExisting(parent), filepath.Base(path))
	}
	return path
}

// checkAllowed returns an error unless the node's configuration lets a service use a source. The innermost reserved
// source around it decides. A service that gets a directory also needs all reserved ones below it.
func (v *Config) checkAllowed(use *volumedir.Use) error {
	innermost := v.innermostReserved(use)
	for _, source := range slices.Sorted(maps.Keys(v.Reserved)) {
		applies := source == innermost || core.ContainsSource(use.Resolved, withoutLinks(source))
		if applies && !namesService(v.Reserved[source], use.Service) {
			line := "  source " + setting.Value(source) + " { services = " + setting.Value([]string{use.Service}) + " }"
			return sdk.InvalidConfig("",
				"this node reserves %s for other services; an administrator can %s", source,
				setting.Hint("volumes {", line, "}"))
		}
	}
	allows := func(source string) bool {
		return core.ContainsSource(withoutLinks(source), use.Resolved) ||
			source == core.EngineVolume+"*" && strings.HasPrefix(use.Source, core.EngineVolume)
	}
	if innermost != "" || slices.ContainsFunc(v.Allow, allows) {
		return nil
	}
	return sdk.InvalidConfig("",
		"this node does not let services use %s; an administrator can %s",
		use.Source, setting.InBlock("volumes", "allow", []string{use.Source}))
}

// innermostReserved returns the reserved source that is closest around a source; empty: there is none.
func (v *Config) innermostReserved(use *volumedir.Use) (innermost string) {
	length := 0
	for _, source := range slices.Sorted(maps.Keys(v.Reserved)) {
		if resolved := withoutLinks(source); core.ContainsSource(resolved, use.Resolved) && len(resolved) > length {
			innermost, length = source, len(resolved)
		}
	}
	return innermost
}

func namesService(names []string, service string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		prefix, isPattern := strings.CutSuffix(name, "*")
		return name == service || isPattern && strings.HasPrefix(service, prefix)
	})
}
