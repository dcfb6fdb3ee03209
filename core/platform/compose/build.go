package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core/platform/dockerfile"
	"github.com/instarhq/instar/core/spec"
)

// BuildExtras are the settings of a compose file that a build block does not have.
type BuildExtras struct {
	Flags  []string          // of docker build
	Values map[string]string // of the variables of secrets; the others come from the environment
}

// writeArtifact names the image of a service, and says how to build it.
func (c *converter) writeArtifact(s *service) {
	artifact := s.block.add("artifact")
	if s.Build == nil {
		artifact.set("source", c.pulledImage(s))
		return
	}

	isChosen := strings.Contains(c.plain(s.Image), "@") || s.isAlwaysPulled()
	if s.Image != "" {
		artifact.set("source", c.expression(s, s.Image, quote))
	} else {
		v := c.declare(c.builderOf(s).Name+" image", "string", func(v *variable) { v.block.text("default", c.tagOf(s)) })
		artifact.set("source", v.String())
		isChosen = c.IsSource && c.Variables[v.name] != ""
	}

	if isChosen {
		c.noteHarmless(s.key("build"), "the service names an image that exists, so nothing is built")
		return
	}
	c.writeBuild(s, artifact.add("build"))
}

// pulledImage returns the expression for an image that the service does not build.
func (c *converter) pulledImage(s *service) string {
	for _, ref := range c.split(s.Image) {
		if ref != nil && ref.presence == blank && !imageRE.MatchString(c.plain(s.Image)) {
			c.marker(reference{name: ref.name, presence: required})
		}
	}
	return c.expression(s, s.Image, quote)
}

func (s *service) isAlwaysPulled() bool {
	return !slices.Contains([]string{"", "build", "never", "missing", "if_not_present"}, s.PullPolicy)
}

// builderOf returns the first service with the same build.
func (c *converter) builderOf(s *service) *service {
	return cmp.Or(first(c.services, func(o *service) bool {
		return o.Image == s.Image && reflect.DeepEqual(o.Build, s.Build)
	}), s)
}

// tagOf returns the name that the built image of a service gets.
func (c *converter) tagOf(s *service) string {
	return cmp.Or(c.plain(s.Image), c.project.Name+"-"+strings.ToLower(c.builderOf(s).Name))
}

func (c *converter) writeBuild(s *service, b *block) {
	from := s.Build
	b.text("context", c.contextOf(s, from.Context))
	if from.DockerfileInline != "" {
		b.set("dockerfile_inline", heredoc(from.DockerfileInline))
	} else if from.Dockerfile != "Dockerfile" {
		b.text("dockerfile", from.Dockerfile)
	}
	b.text("target", from.Target)

	args := map[string]string{}
	for name, value := range inOrder(from.Args) {
		switch {
		case value == nil: // the Dockerfile has its default
		case !c.IsSource && c.hasPassword(name, *value):
			args[name] = c.require(s.Name+" "+name, "string", "the argument "+name+" of the build", "example").String()
			c.note(s.key("build", "args", name), "it seems to be a password, which the image would keep. Use a secret")
		default:
			args[name] = quote(*value)
		}
	}
	b.set("args", object(args, func(expression string) string { return expression }))

	extras := BuildExtras{Values: map[string]string{}}
	for _, use := range from.Secrets {
		secret, inner := c.project.Secrets[use.Source], b.add("secret", cmp.Or(use.Target, use.Source))
		if secret.Environment == "" {
			inner.text("file", c.pathFromOut(secret.File))
			continue
		}
		inner.text("env", secret.Environment)
		extras.Values[secret.Environment] = c.env[secret.Environment]
		c.result.variables = append(c.result.variables, secret.Environment)
	}

	c.addBuildFlags(s, &extras)
	if !c.IsSource && len(extras.Flags) > 0 {
		c.noteBroken(s.key("build"), "a build block has only context, dockerfile, target, args and secrets. For the "+
			"other keys, apply the compose file itself")
	}
	c.result.Builds[s.name] = extras
}

// exposedByBuild returns the TCP ports that the Dockerfile will give to an image.
func (c *converter) exposedByBuild(s *service) (ports []int) {
	from := s.Build
	location := c.disk.joinPath(c.disk.joinPath(c.dir, from.Context), from.Dockerfile)
	text := cmp.Or(from.DockerfileInline, c.disk.readSmall(location))
	file, err := dockerfile.Parse(text, dockerfile.Options{Target: from.Target, Args: from.Args.ToMapping()})
	if err != nil {
		return nil // the build reports that
	}

	for _, word := range slices.Concat(file.Exposed...) {
		if number := portNumber(strings.TrimSuffix(word, "/tcp")); number != 0 {
			ports = append(ports, number)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// contextOf returns a context for the declaration.
func (c *converter) contextOf(s *service, context string) string {
	if !spec.IsRemoteContext(context) {
		return c.pathFromOut(cmp.Or(context, "."))
	}

	hidden := c.replace(c.concealLiterals(context, false), func(reference) string { return "PASSWORD" })
	if c.IsSource || hidden == context {
		return context
	}
	c.noteBroken(s.key("build"), "its URL has a password, which the declaration lacks. Put a variable in its place")
	return hidden
}

// pathFromOut returns a path of the project as seen from the declaration.
func (c *converter) pathFromOut(file string) string {
	if strings.HasPrefix(file, "~/") || filepath.IsAbs(file) {
		return file
	}
	return c.disk.relativePath(c.Out, c.absolute(file))
}

// addBuildFlags converts the keys that a build block does not have.
func (c *converter) addBuildFlags(s *service, to *BuildExtras) {
	from := s.Build
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				to.Flags = append(to.Flags, flag+"="+value)
			}
		}
	}

	add("--network", from.Network)
	add("--shm-size", strings.TrimPrefix(fmt.Sprint(int64(from.ShmSize)), "0"))
	add("--cache-from", from.CacheFrom...)
	add("--add-host", slices.Sorted(slices.Values(from.ExtraHosts.AsList(":")))...)
	add("--tag", from.Tags...)
	for name, value := range inOrder(from.Labels) {
		add("--label", name+"="+value)
	}
	for _, key := range from.SSH {
		add("--ssh", sshFlag(key, c.absolute))
	}
	for name, context := range inOrder(from.AdditionalContexts) {
		add("--build-context", name+"="+c.additionalContext(context))
	}

	if from.NoCache {
		add("--no-cache", "true")
	}
	if from.Pull {
		add("--pull", "true")
	}
}

func sshFlag(key types.SSHKey, absolute func(string) string) string {
	if key.Path == "" {
		return key.ID
	}
	return key.ID + "=" + absolute(key.Path)
}

func (c *converter) additionalContext(context string) string {
	if name, isService := strings.CutPrefix(context, "service:"); isService && c.service(name) != nil {
		return "docker-image://" + c.tagOf(c.service(name))
	}
	if spec.IsRemoteContext(context) {
		return context
	}
	return c.absolute(context)
}
