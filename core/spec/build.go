package spec

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
)

var (
	buildSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "context"}, {Name: "dockerfile"}, {Name: "dockerfile_inline"}, {Name: "target"}, {Name: "args"},
		},
		Blocks: []hcl.BlockHeaderSchema{{Type: "secret", LabelNames: []string{"id"}}},
	}
	buildSecretSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "file"}, {Name: "env"}}}

	buildSecretRE = regexp.MustCompile(`^[\w.-]+$`)
)

// build reads the build block of an artifact, after its other attributes. It returns nil if there is none.
func (s *serviceDecoder) build(artifact *fields) *core.Build {
	block := artifact.one("build")
	if block == nil {
		return nil
	}
	if s.sources.repository != nil {
		s.addError("Build in a repository", "Nodes never build, so a Git source cannot have a build block. "+
			"Let your CI push the image, and name it in source.", block.DefRange)
		return nil
	}

	a := &s.spec.Artifact
	a.Source = cmp.Or(a.Source, "instar-"+s.name)
	isPinned := a.Checksum != "" || strings.Contains(a.Source, "@")
	if isPinned || !a.IsReference() || strings.Contains(a.Source, "://") {
		s.addError("Not the name of an image", `With a build block, source is the name that the image gets, such as `+
			`"shop:dev", without a digest or a checksum. The directory belongs into context.`, artifact.place("source"))
	}

	f := s.read(block, buildSchema, s.at("artifact", "build")...)
	b := &core.Build{
		Context: f.text("context", "."), Dockerfile: f.text("dockerfile", ""), Inline: f.text("dockerfile_inline", ""),
		Target: f.text("target", ""), Args: f.textMap("args"),
	}
	if !IsRemoteContext(b.Context) {
		b.Context = s.scope.absolute(b.Context, f.place("context").Filename)
	}
	if b.Dockerfile != "" && b.Inline != "" {
		s.addError("Two Dockerfiles", "A build has either dockerfile or dockerfile_inline.", f.place("dockerfile"))
	}

	f.each("secret", func(id string, block *hcl.Block) { b.Secrets = append(b.Secrets, s.buildSecret(id, block)) })
	return b
}

// IsRemoteContext reports whether the engine fetches the context of a build itself.
func IsRemoteContext(context string) bool {
	return strings.Contains(context, "://") || strings.HasPrefix(context, "git@")
}

func (s *serviceDecoder) buildSecret(id string, block *hcl.Block) core.BuildSecret {
	f := s.read(block, buildSecretSchema, s.at("artifact", "build", "secret", id)...)
	secret := core.BuildSecret{ID: id, File: f.text("file", ""), Env: f.text("env", "")}

	if !buildSecretRE.MatchString(id) {
		s.addError("Invalid name", fmt.Sprintf("The id of a secret has letters, digits, _, . and -, unlike %q.", id),
			block.DefRange)
	}
	if (secret.File == "") == (secret.Env == "") {
		s.addError("No single source", `A secret of a build needs either file = "PATH" or env = "NAME".`, block.DefRange)
	}
	if secret.File != "" && ShellDirectory(secret.File) != "~" { // the client expands that
		secret.File = s.scope.absolute(secret.File, f.place("file").Filename)
	}
	return secret
}

func (s *serviceChecker) built(d *core.Declared) {
	if d.Built != nil && !d.Built.IsValid() {
		s.fault("Invalid build", "The commit and the inputs of a build are hashes in hexadecimal digits.", "artifact")
	}
}
