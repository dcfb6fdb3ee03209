package deploy

import (
	"context"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/sdk/kit/english"
)

// imageBuild is the build of an image, with the services that run it.
type imageBuild struct {
	build.Job
	users []*imageUser  // the first one declares the build
	bases []*imageBuild // of the same command

	isFromSource bool // false: its users get an image that exists
	built        core.Built
	baseImages   []build.Base // in the order of built.Bases

	result *build.Result // nil: it is not built yet
	done   chan struct{}
}

// imageUser is a service of the set, with what it runs now.
type imageUser struct {
	*core.Declared
	revision core.Revision // the desired one; zero: none
	isWell   bool          // so the nodes have its image
	isKept   bool          // it goes on with that image
}

func (b *imageBuild) name() string { return b.users[0].Name }

func sameImage(a, b string) bool {
	return strings.TrimSuffix(a, ":latest") == strings.TrimSuffix(b, ":latest")
}

// findBuilds returns the builds of a set. A service without a build block may run the image of another one.
func (b *builder) findBuilds(ctx context.Context, set *core.Set) (all []*imageBuild, _ error) {
	for i := range set.Services {
		d := &set.Services[i]
		if d.Build == nil {
			continue
		}

		job := build.Job{Build: *d.Build, BuildExtras: b.extras[d.Name], Tag: d.Spec.Artifact.Source}
		at := slices.IndexFunc(all, func(other *imageBuild) bool { return sameImage(other.Tag, job.Tag) })
		switch {
		case at < 0:
			all = append(all, &imageBuild{Job: job, users: []*imageUser{{Declared: d}}})
		case !reflect.DeepEqual(all[at].Build, job.Build):
			return nil, ui.Failed("%s and %s build different images with the name %s", all[at].name(), d.Name, job.Tag).
				WithHint("give each image a name of its own")
		}
	}

	for _, image := range all {
		if err := b.findUsers(ctx, set, image); err != nil {
			return nil, err
		}
	}
	findBases(all)
	return withBases(all), nil
}

func (b *builder) findUsers(ctx context.Context, set *core.Set, image *imageBuild) error {
	for i := range set.Services {
		d := &set.Services[i]
		if d != image.users[0].Declared && sameImage(d.Spec.Artifact.Source, image.Tag) {
			image.users = append(image.users, &imageUser{Declared: d})
		}
	}

	for _, user := range image.users {
		v, err := b.api.Service(ctx, user.firstService(), 0)
		if core.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if v.Service.Revision == 0 || v.Service.Deleting {
			continue
		}

		user.isWell = v.Service.Revision == v.Service.Active && v.Healthy >= min(1, v.Service.Count)
		user.revision, err = b.api.Revision(ctx, v.Service.Name, v.Service.Revision)
		if err != nil {
			return err
		}
	}
	return nil
}

// firstService returns the name of the service, or that of the first member of an ensemble.
func (u *imageUser) firstService() string {
	if u.Spec.Ensemble != nil {
		return u.Name + "-1"
	}
	return u.Name
}

// findBases lets each build wait for the images with which it begins.
func findBases(all []*imageBuild) {
	for _, image := range all {
		for _, base := range all {
			if image.Uses(base.Tag) && !base.waitsFor(image) {
				image.bases = append(image.bases, base)
			}
		}
	}
}

// withBases returns some builds with those that they wait for. Each comes after its bases.
func withBases(images []*imageBuild) (ordered []*imageBuild) {
	for _, image := range images {
		for _, next := range append(withBases(image.bases), image) {
			if !slices.Contains(ordered, next) {
				ordered = append(ordered, next)
			}
		}
	}
	return ordered
}

func (b *imageBuild) waitsFor(other *imageBuild) bool {
	return b == other || slices.ContainsFunc(b.bases, func(base *imageBuild) bool { return base.waitsFor(other) })
}

// hasRunBuilt reports whether a user has an image that instar has built under this name.
func (b *imageBuild) hasRunBuilt() bool {
	return slices.ContainsFunc(b.users, func(u *imageUser) bool { return u.revision.Built != nil && u.runsUpload(b.Tag) })
}

// runsUpload reports whether the desired revision has an image that a client has sent under a name.
func (u *imageUser) runsUpload(tag string) bool {
	had := u.revision.Spec.Artifact.Origin()
	return had.IsUploaded() && sameImage(path.Base(had.Source), path.Base(tag))
}

// waiting returns the users that do not keep their images.
func (b *imageBuild) waiting() []*imageUser {
	return slices.DeleteFunc(slices.Clone(b.users), func(u *imageUser) bool { return u.isKept })
}

// isPulled reports whether the service runs an image of the same repository of a registry.
func (b *imageBuild) isPulled() bool {
	repository := func(name string) string {
		base, _, _ := strings.Cut(path.Base(name), ":")
		return path.Join(path.Dir(name), strings.TrimSuffix(base, "@sha256"))
	}
	return strings.Contains(b.Tag, "/") && repository(b.users[0].revision.Spec.Artifact.Source) == repository(b.Tag)
}

// keep lets a service go on with the image that it has.
func (u *imageUser) keep() { u.Spec.Artifact, u.isKept = u.currentArtifact(), true }

// currentArtifact declares the image of the desired revision.
func (u *imageUser) currentArtifact() core.Artifact {
	had := u.revision.Spec.Artifact.Origin()
	return core.Artifact{Source: had.Source, Checksum: string(had.Digest)}
}

// findArchitecture returns that of the nodes that can run an image; empty: they do not tell.
func findArchitecture(image *imageBuild, nodes []core.Node) (string, error) {
	byArchitecture := map[string][]string{}
	for _, node := range nodes {
		mayRun := slices.ContainsFunc(image.users, func(u *imageUser) bool { return mayRunOn(&u.Spec, &node) })
		if mayRun && node.Architecture != "" {
			byArchitecture[node.Architecture] = append(byArchitecture[node.Architecture], node.Name)
		}
	}

	var found string
	var kinds []string
	for _, found = range slices.Sorted(maps.Keys(byArchitecture)) {
		kinds = append(kinds, fmt.Sprintf("%s (%s)", found, english.Some(byArchitecture[found], 3)))
	}
	if len(kinds) < 2 {
		return found, nil
	}
	return "", ui.Failed("%s can run on %s, and a build is for one processor", image.name(), english.And(kinds)).
		WithHint("choose its nodes by a constraint; or push an image for all of them to a registry, " +
			"and declare that image without a build")
}

func mayRunOn(s *core.Spec, node *core.Node) bool {
	return slices.ContainsFunc(node.Targets, func(t core.Target) bool {
		isOfDriver := t.Kind == core.DriverCompute && t.Driver == s.Compute.Driver
		isNamed := s.Compute.Target == "" || s.Compute.Target == t.Name
		target := place.Target{Key: place.Key{Node: node.Name, Name: t.Name}, Labels: node.Labels, Version: t.Version}
		return isOfDriver && isNamed && target.Violation(s.Constraints) == ""
	})
}
