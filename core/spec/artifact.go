package spec

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
)

var artifactSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "source"}, {Name: "checksum"}},
	Blocks:     []hcl.BlockHeaderSchema{{Type: "build"}},
}

func (s *serviceDecoder) artifact(d *core.Declared) {
	block := s.one("artifact")
	if block == nil {
		return
	}
	f := s.read(block, artifactSchema, s.at("artifact")...)
	s.spec.Artifact.Checksum = f.text("checksum", "")
	s.source(f)
	d.Build = s.build(f)
}

func (s *serviceDecoder) source(f *fields) {
	v, rng, ok := f.value("source", cty.String)
	if !ok {
		return
	}
	source := v.AsString()
	if s.sources.repository != nil && isLocalPath(source) && !path.IsAbs(source) {
		s.addError("Artifact in a repository", fmt.Sprintf(
			"%q is a path in the repository, but drivers cannot read from there. Use a URL, an image, or an absolute "+
				"path on the nodes.", source), rng)
		return
	}
	if isLocalPath(source) {
		s.spec.Artifact.Source = s.scope.absolute(source, rng.Filename)
		return
	}
	s.spec.Artifact.Source = source
	if file := ShellDirectory(source); file != "" {
		s.addError("Not a path",
			fmt.Sprintf("Only a shell can read the path %q: it replaces %q by a directory. Write the full path, or "+
				"one relative to this file, for example %q.",
				source, file, "./"+path.Base(source)), rng)
		return
	}
	isName := strings.Contains(source, "://") || len(f.content.Blocks) > 0
	if isName || source == "" || s.sources.repository != nil {
		return
	}
	if _, err := os.Stat(filepath.Join(s.sources.Dir(rng.Filename), source)); err == nil {
		s.addWarning("Not taken as a path", fmt.Sprintf(
			"The driver gets %q as a name. If you mean the file with that name, write %q.", source, "./"+source), rng)
	}
}

// ShellDirectory returns the beginning of a path that only a shell can expand, such as ~ in ~/app, or "".
func ShellDirectory(path string) string {
	if m := shellPath.FindStringSubmatch(path); m != nil {
		return m[1]
	}
	return ""
}

var shellPath = regexp.MustCompile(`^(~[a-z0-9_-]*|\$[A-Za-z_]\w*|\$\{[A-Za-z_]\w*\})(?:/|$)`)

// isLocalPath reports whether the source of an artifact is a path on this machine: it begins with /, ./ or ../.
// Anything else is a URL or a name for the driver, such as an image reference.
func isLocalPath(source string) bool {
	return source == "." || source == ".." || strings.HasPrefix(source, "/") ||
		strings.HasPrefix(source, "./") || strings.HasPrefix(source, "../")
}

var digestRE = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

func (s *serviceChecker) artifact() {
	a := s.spec.Artifact
	if a.Checksum != "" && !digestRE.MatchString(a.Checksum) {
		s.fault("Invalid checksum",
			fmt.Sprintf(`A checksum is "sha256:" and 64 hexadecimal digits, not %q.`, a.Checksum), "artifact", "checksum")
	}
	if a.Checksum != "" && a.Source == "" {
		s.fault("Missing source", "A checksum needs a source.", "artifact", "checksum")
	}
	if a.Digest != "" || a.Parent != "" || a.DerivedSource != "" {
		s.fault("Unexpected digest", "The server determines the digest of an artifact; a declaration cannot set it.",
			"artifact", "digest")
	}
	if strings.ContainsFunc(a.Source, unicode.IsControl) {
		s.fault("Invalid source", "The source of an artifact cannot contain control characters.", "artifact", "source")
	}
}

func (f *flattener) artifact(s *core.Spec) {
	f.word("artifact.source", quoted(s.Artifact.Source))
	f.word("artifact.checksum", s.Artifact.Checksum)
	f.word("artifact.digest", string(s.Artifact.Digest))
	f.word("artifact.parent", string(s.Artifact.Parent))
}
