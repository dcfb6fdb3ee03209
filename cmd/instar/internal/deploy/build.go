package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func noBuildFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-build", Usage: "build nothing, and use the images that exist"}
}

// builder builds the images of one command.
type builder struct {
	*uploader
	c *cli.Context
	// extras are by service. They are not nil for a compose project, whose images may also come from elsewhere.
	extras map[string]build.Extras

	engine   *build.Engine
	noEngine error
	saying   sync.Mutex
}

// buildAll builds and uploads the images of a set.
func (u *uploader) buildAll(c *cli.Context, set *core.Set, extras map[string]build.Extras) error {
	b := &builder{uploader: u, c: c, extras: extras}
	all, err := b.findBuilds(c.Context, set)
	if err != nil || len(all) == 0 {
		return err
	}
	nodes, err := connect.All(c.Context, u.api.Nodes, client.List{})
	if err != nil {
		return err
	}
	b.engine, b.noEngine = build.FindEngine(c.Context)

	var due []*imageBuild
	for _, image := range all {
		isDue, err := b.decide(c.Context, image, nodes)
		if err != nil {
			return err
		}
		if isDue {
			due = append(due, image)
		} else {
			close(image.done)
		}
	}

	if err := b.runAll(c.Context, due); err != nil {
		return err
	}

	// An earlier instard refuses the field.
	canRecord := !slices.ContainsFunc(nodes, func(n core.Node) bool { return n.Level < core.LevelWhole })
	for _, image := range due {
		if err := b.uploadImage(c.Context, image); err != nil {
			return err
		}
		for _, user := range image.users {
			u.origins[user.Name] = "the image is built from " + describeSource(image)
			if canRecord {
				user.Built = &image.built
			}
		}
	}
	return nil
}

// decide reports whether an image must be built. Otherwise it gives its users the image that they get instead.
func (b *builder) decide(ctx context.Context, image *imageBuild, nodes []core.Node) (isDue bool, err error) {
	if b.c.Bool("no-build") {
		return false, b.useExisting(ctx, image, errors.New("-no-build is set"))
	}
	if err := b.checkDriver(ctx, image); err != nil {
		return false, err
	}

	isForced, isCompose := b.c.Bool("upload"), b.extras != nil
	if isCompose && !isForced && image.isPulled() {
		b.say(image, "not built, because the nodes pull %s from its registry; -upload builds it here", image.Tag)
		return false, nil
	}
	if lack := image.CheckFiles(); lack != nil {
		return false, b.doWithout(image, lack)
	}

	image.Architecture, err = findArchitecture(image, nodes)
	if err != nil && b.engine != nil {
		return false, err
	}
	image.built = image.Describe(ctx)

	// Without its cache, an engine would make another image from the same files. With it, it knows best.
	standsAlone := len(image.bases) == 0 && !image.isBase
	mayKeep := standsAlone || b.engine == nil
	isCold := func() bool { return mayKeep && !b.hasRunningImage(ctx, image) }
	isUncached := func() bool { return isCold() || b.missesCache(ctx, image) }
	if !isForced && image.isUnchanged() && isUncached() {
		image.keep()
		b.say(image, "not built, because %s is unchanged since revision %d; -upload builds it again",
			shortPath(image.Context), image.users[0].revision.Number)
		return false, nil
	}

	if b.engine == nil {
		return false, b.doWithout(image, b.noEngine)
	}
	return true, nil
}

func (b *builder) checkDriver(ctx context.Context, image *imageBuild) error {
	compute := image.users[0].Spec.Compute
	driver, err := b.describe(ctx, compute)
	takesImages := driver.Can(core.CapUploads) && driver.Can(core.CapContainers)
	if err != nil || takesImages {
		return err
	}
	return ui.Failed("service %q has a build block, and the driver %s takes no images from a client",
		image.name(), compute.Driver).WithHint("push the image to a registry, name it in source, and remove the block")
}

// hasRunningImage reports whether the engine has the image of the desired revision.
func (b *builder) hasRunningImage(ctx context.Context, image *imageBuild) bool {
	if b.engine == nil {
		return false
	}

	_, err := build.FindImage(ctx, string(image.users[0].revision.Spec.Artifact.Origin().Digest))
	return err == nil
}

// missesCache reports whether the engine has the running image under its name, and would yet build another one.
func (b *builder) missesCache(ctx context.Context, image *imageBuild) bool {
	if b.engine == nil || len(image.bases) > 0 || !b.engine.MissesCache(&image.Job) {
		return false
	}

	id, _ := build.FindImage(ctx, image.Tag) // without it, the id is empty
	return id == string(image.users[0].revision.Spec.Artifact.Origin().Digest)
}

// doWithout handles an image that this machine cannot build. If an earlier command has built it, its old version must
// not pass for the current one (I13).
func (b *builder) doWithout(image *imageBuild, lack error) error {
	if image.hasRunBuilt() {
		return ui.Failed("%s cannot be built on this machine: %v", image.name(), lack).
			WithHint("nothing has changed; to keep the image that runs, add -no-build")
	}

	b.say(image, "not built, so it gets the image %s as that is: %v", image.Tag, lack)
	return b.useExisting(b.c.Context, image, lack)
}

// useExisting prefers the image of this machine, and then the one that runs, if the nodes have never had its name.
func (b *builder) useExisting(ctx context.Context, image *imageBuild, why error) error {
	if !image.hasRunBuilt() {
		for _, user := range image.users {
			b.unbuilt[user.Name] = why
		}
		return nil
	}

	if _, err := build.FindImage(ctx, image.Tag); err == nil {
		return b.uploadImage(ctx, image)
	}
	image.keep()
	return nil
}

func (b *builder) uploadImage(ctx context.Context, image *imageBuild) error {
	source, err := findImage(ctx, image.Tag)
	if err != nil {
		return ui.Failed("%s: %v", image.name(), err)
	}
	for _, user := range image.users {
		if err := b.upload(ctx, user.Declared, source); err != nil {
			return err
		}
	}
	return nil
}

// runAll runs some builds side by side. The first failure ends the others.
func (b *builder) runAll(ctx context.Context, due []*imageBuild) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, image := range due {
		group.Go(func() error {
			for _, base := range image.bases {
				select {
				case <-base.done:
				case <-ctx.Done():
					return ctx.Err()
				}
			}

			began := time.Now()
			b.say(image, "building %s from %s", image.Tag, describeSource(image))
			err := b.engine.Build(ctx, &image.Job, func(line string) { b.sayLine(image.name() + " | " + line) })
			if err != nil {
				return b.explainFailure(image, err)
			}

			b.say(image, "built in %s", time.Since(began).Round(100*time.Millisecond))
			close(image.done)
			return nil
		})
	}
	return group.Wait()
}

func (b *builder) explainFailure(image *imageBuild, err error) error {
	if b.c.Err() != nil {
		return b.c.Err()
	}

	text := err.Error()
	if failure, ok := errors.AsType[*build.FailedError](err); ok {
		text += "; its last lines:\n  " + strings.Join(failure.End, "\n  ")
	}
	failed := ui.Failed("the build of %s has failed, and nothing has changed: %s", image.name(), text)
	if !b.engine.IsForeign(&image.Job) {
		return failed
	}
	return failed.WithHint("the nodes are %s, and this machine is %s: RUN needs an emulator (Debian: qemu-user-static), "+
		"and the base image must exist for %[1]s; or apply from a machine with %[1]s",
		image.Architecture, b.engine.Architecture)
}

func (b *builder) say(image *imageBuild, format string, args ...any) {
	b.sayLine(image.name() + ": " + fmt.Sprintf(format, args...))
}

func (b *builder) sayLine(line string) {
	b.saying.Lock()
	defer b.saying.Unlock()
	b.SayErr("%s\n", table.Clean(line))
}

func describeSource(image *imageBuild) string {
	if image.built.Commit == "" {
		return shortPath(image.Context)
	}
	return shortPath(image.Context) + " (" + image.built.Text() + ")"
}

// shortPath returns a directory as seen from the working directory, and a URL without its password.
func shortPath(dir string) string {
	if scheme, rest, isURL := strings.Cut(dir, "://"); isURL {
		return scheme + "://" + rest[strings.LastIndex(rest, "@")+1:]
	}

	here, _ := os.Getwd() // without it, the path stays
	relative, err := filepath.Rel(here, dir)
	if err != nil || !filepath.IsLocal(relative) {
		return dir
	}
	return strings.TrimSuffix("./"+relative, ".")
}
