package build

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/dockerfile"
)

// Base is an image that a build reads.
type Base struct {
	Digest  core.Digest // empty: unknown
	Created time.Time   // zero: unknown

	variables   []string // the names in its ENV
	hasTriggers bool     // ONBUILD
}

// mayChangeSources reports whether the image can make a build read other files than its Dockerfile shows.
func (b Base) mayChangeSources(file *dockerfile.File) bool {
	isUsed := func(name string) bool { return slices.Contains(file.Variables, name) }
	return b.Digest == "" || b.hasTriggers || slices.ContainsFunc(b.variables, isUsed)
}

// AsBase describes the image of a job for the builds that read it. Its inputs stand for its content, which differs from
// build to build. It inherits the variables of its own bases.
func (j *Job) AsBase(inputs core.Digest, own []Base) (Base, error) {
	file, err := j.parse()
	if err != nil {
		return Base{}, err
	}

	base := Base{Digest: inputs, variables: file.Env, hasTriggers: file.HasTriggers}
	for _, inherited := range own {
		base.variables = append(base.variables, inherited.variables...)
	}
	return base, nil
}

// IsSameImage reports whether two names mean one image, as "web" and "docker.io/library/web:latest" do.
func IsSameImage(a, b string) bool {
	complete := func(name string) string {
		if full, err := reference.ParseDockerRef(name); err == nil {
			return full.String()
		}
		return name
	}
	return complete(a) == complete(b)
}

// description is what Docker, Podman or a registry says of an image.
type description struct {
	ID           string
	Architecture string
	Created      string
	Metadata     struct{ LastTagTime string }
	RootFS       struct {
		Layers  []string // from an engine
		DiffIDs []string `json:"diff_ids"` // from a registry
	}
	Config struct {
		User, WorkingDir, StopSignal         string
		Env, Entrypoint, Cmd, Shell, OnBuild []string
		ExposedPorts, Volumes                map[string]struct{}
		Labels                               map[string]string
		Healthcheck                          *healthcheck
	}

	// Podman has the check here, and shows ONBUILD only in the history.
	Healthcheck *healthcheck
	History     []struct {
		CreatedBy string `json:"created_by"`
	}
}

type healthcheck struct {
	Test                                    []string
	Interval, Timeout, StartPeriod, Retries int64
}

func inspect(ctx context.Context, name string, flags ...string) (*description, error) {
	text, err := ask(ctx, slices.Concat([]string{"image", "inspect"}, flags, []string{"--", name})...)
	if err != nil {
		return nil, err
	}

	var found [1]description
	if err := json.Unmarshal([]byte(text), &found); err != nil {
		return nil, fmt.Errorf("read the description of %s: %w", name, err)
	}
	return &found[0], nil
}

// baseOf digests the unpacked layers and the settings of an image. Its id would not do: the classic store and the
// containerd store give one image different ids.
func (e *Engine) baseOf(d *description) Base {
	c, check := d.Config, cmp.Or(d.Config.Healthcheck, d.Healthcheck, &healthcheck{})
	text := fmt.Appendf(nil, "%q %q %q %d", [][]string{
		slices.Concat(d.RootFS.Layers, d.RootFS.DiffIDs),
		{c.User, c.WorkingDir, c.StopSignal},
		c.Env, c.Entrypoint, c.Cmd, c.Shell, c.OnBuild,
		slices.Sorted(maps.Keys(c.ExposedPorts)),
		slices.Sorted(maps.Keys(c.Volumes)),
	}, c.Labels, check.Test, []int64{check.Interval, check.Timeout, check.StartPeriod, check.Retries})

	base := Base{Digest: core.DigestBytes(text), hasTriggers: len(c.OnBuild) > 0}
	base.Created, _ = time.Parse(time.RFC3339Nano, d.Created) // it is optional
	for _, variable := range c.Env {
		name, _, _ := strings.Cut(variable, "=")
		base.variables = append(base.variables, name)
	}
	for _, step := range d.History {
		if e.isPodman && strings.Contains(step.CreatedBy, "ONBUILD") {
			base.hasTriggers = true
		}
	}
	return base
}

// lookup is the answer of a registry, which is asked once in each command.
type lookup struct {
	found *description
	err   error
}

// missingRE matches what Docker and Podman say of an image that they lack. No exit code tells that.
var missingRE = regexp.MustCompile(`(?i)no such (image|object)|image not known`)

// FindBase returns the image that a build will get for a name. Like the builder, it prefers the image of this machine
// to that of the registry. It calls beforePull if it must download the image to learn that.
func (e *Engine) FindBase(ctx context.Context, j *Job, image dockerfile.Image, beforePull func()) (Base, error) {
	image.Architecture = cmp.Or(image.Architecture, e.Architecture)
	local, err := inspectFor(ctx, image)
	if err != nil && !missingRE.MatchString(err.Error()) {
		return Base{}, err
	}

	mustPull := j.flagValues("--pull") != nil
	takesLocal := local != nil && !mustPull && !e.hasOwnStore
	if takesLocal && local.Architecture == image.Architecture {
		return e.baseOf(local), nil
	}

	answer, isAsked := e.lookups[image]
	if !isAsked {
		answer.found, answer.err = askRegistry(ctx, image)

		// Only the engine knows its mirrors and certificates. But a pull must not replace an image of the user.
		mayPull := local == nil || mustPull
		if answer.err != nil && mayPull {
			beforePull()
			answer.found, answer.err = e.pull(ctx, image, local == nil)
		}
		e.lookups[image] = answer
	}

	switch {
	case answer.err == nil:
		return e.baseOf(answer.found), nil
	case takesLocal: // it is for another processor, as in a stage that compiles for the nodes
		return e.baseOf(local), nil
	}
	return Base{}, answer.err
}

// inspectFor prefers the variant for the right processor. Only the containerd store has several.
func inspectFor(ctx context.Context, image dockerfile.Image) (*description, error) {
	found, err := inspect(ctx, image.Name)
	if err != nil || found.Architecture == image.Architecture {
		return found, err
	}

	variant, err := inspect(ctx, image.Name, "--platform", "linux/"+image.Architecture)
	if err == nil && variant.Architecture == image.Architecture {
		found = variant
	}
	return found, nil
}

// askRegistry reads the description of an image without its layers. That needs buildx.
func askRegistry(ctx context.Context, image dockerfile.Image) (*description, error) {
	text, err := ask(ctx, "buildx", "imagetools", "inspect", "--format", "{{json .Image}}", "--", image.Name)
	if err != nil {
		return nil, err
	}

	var only description
	if json.Unmarshal([]byte(text), &only) == nil && only.Architecture != "" {
		return &only, nil
	}

	var byPlatform map[string]*description
	if err := json.Unmarshal([]byte(text), &byPlatform); err != nil {
		return nil, fmt.Errorf("read the description of %s: %w", image.Name, err)
	}
	for _, platform := range []string{"", "/v8", "/v7", "/v6"} {
		if found := byPlatform["linux/"+image.Architecture+platform]; found != nil {
			return found, nil
		}
	}
	return nil, fmt.Errorf("%s does not exist for %s", image.Name, image.Architecture)
}

func (e *Engine) pull(ctx context.Context, image dockerfile.Image, isNew bool) (*description, error) {
	err := run(ctx, io.Discard, "pull", "--quiet", "--platform", "linux/"+image.Architecture, "--", image.Name)
	if err != nil {
		return nil, err
	}

	// BuildKit would not have kept the name. With it, no later build would look for a newer image.
	if isNew && e.hasBuildKit() {
		e.removeLater(image.Name)
	}
	return inspectFor(ctx, image)
}
