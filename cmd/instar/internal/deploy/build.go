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
	"github.com/instarhq/instar/core/platform/compose"
)

// maxRounds is how often a command builds its images, if other commands keep taking their names.
const maxRounds = 3

func noBuildFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-build", Usage: "build nothing, and use the images that exist"}
}

// builder builds the images of one command.
type builder struct {
	*uploader
	c *cli.Context
	// extras are by service. They are not nil for a compose project, whose images may also come from elsewhere.
	extras map[string]compose.BuildExtras

	all      []*imageBuild
	engine   *build.Engine
	noEngine error
	saying   sync.Mutex
}

// buildAll builds and uploads the images of a set.
func (u *uploader) buildAll(c *cli.Context, set *core.Set, extras map[string]compose.BuildExtras) error {
	b := &builder{uploader: u, c: c, extras: extras}
	all, err := b.findBuilds(c.Context, set)
	if err != nil || len(all) == 0 {
		return err
	}
	nodes, err := connect.All(c.Context, u.api.Nodes, client.List{})
	if err != nil {
		return err
	}

	b.all = all
	b.engine, b.noEngine = build.FindEngine(c.Context)
	if b.engine != nil {
		defer b.engine.Close(c.Context)
	}

	var due []*imageBuild
	for _, image := range all {
		isDue, err := b.decide(c.Context, image, nodes)
		if err != nil {
			return err
		}
		if isDue {
			due = append(due, image)
		}
	}

	// An unchanged base is built, too, because this engine may lack it, or have that of another checkout.
	due = slices.DeleteFunc(withBases(due), func(image *imageBuild) bool { return !image.isFromSource })
	if err := b.buildUndisturbed(c.Context, due); err != nil {
		return err
	}
	for _, image := range due {
		b.confirmInputs(c.Context, image)
	}

	for _, image := range due {
		for _, user := range image.waiting() {
			if err := b.upload(c.Context, user.Declared, imageSource(image.Tag, image.result.ID)); err != nil {
				return err
			}
			u.origins[user.Name] = "the image is built from " + describeSource(image)
			user.Built = recordFor(nodes, image.built)
		}
	}
	return nil
}

// recordFor leaves out the fields that an earlier instard refuses.
func recordFor(nodes []core.Node, built core.Built) *core.Built {
	for _, node := range nodes {
		if node.Level < core.LevelWhole {
			return nil
		}
		if node.Level < core.LevelLasting {
			built.Bases = nil
		}
	}
	return &built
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

	var unknown error
	image.isFromSource = true
	image.built, unknown = b.readInputs(ctx, image)
	for _, user := range image.users {
		if !isForced && b.hasInputs(ctx, image, user) && b.nodesHaveImage(ctx, user) {
			user.keep()
			b.sayLine(fmt.Sprintf("%s: keeps its image, because %s is unchanged since revision %d; -upload builds it again",
				user.Name, shortPath(image.Context), user.revision.Number))
		}
	}

	switch {
	case len(image.waiting()) == 0:
		return false, nil
	case b.engine == nil:
		return false, b.doWithout(image, b.noEngine)
	case unknown != nil:
		b.say(image, "every apply builds it, because its inputs cannot be compared: %v", unknown)
	}
	return true, nil
}

func (b *builder) checkDriver(ctx context.Context, image *imageBuild) error {
	compute := image.users[0].Spec.Compute
	driver, err := b.describe(ctx, compute)
	takesImages := driver.Can(core.CapUploads) && driver.TakesImages()
	if err != nil || takesImages {
		return err
	}

	hint := "push the image to a registry, name it in source, and remove the block"
	switch {
	case driver.Can(core.CapGuests):
		hint = "the nodes need the driver of this version of instar: instar driver list"
	case driver.Can(core.CapUploads):
		hint = "name a file or a folder in source, and remove the block"
	}
	return ui.Failed("service %q has a build block, and the driver %s takes no images from a client",
		image.name(), compute.Driver).WithHint("%s", hint)
}

// doWithout handles an image that this machine cannot build. If an earlier command has built it, its old version must
// not pass for the current one (I13).
func (b *builder) doWithout(image *imageBuild, lack error) error {
	if image.hasRunBuilt() {
		return ui.Failed("%s cannot be built on this machine: %v", image.name(), lack).
			WithHint("nothing has changed; %s", b.adviseWithoutBuild(b.c.Context, image))
	}

	b.say(image, "not built, so it gets the image %s as that is: %v", image.Tag, lack)
	return b.useExisting(b.c.Context, image, lack)
}

// adviseWithoutBuild offers -no-build only if that would release no image of this machine, which may be stale.
func (b *builder) adviseWithoutBuild(ctx context.Context, image *imageBuild) string {
	for _, other := range b.all {
		if _, err := build.FindImage(ctx, other.Tag); err == nil {
			return fmt.Sprintf("apply where it can be built; a new count needs only: instar service scale %s COUNT",
				image.name())
		}
	}
	return "to keep the image that runs, add -no-build"
}

// useExisting prefers the image of this machine, and then the one that runs, unless the nodes find its name themselves.
func (b *builder) useExisting(ctx context.Context, image *imageBuild, why error) error {
	local, _ := findImage(ctx, image.Tag) // nil: this machine has none
	for _, user := range image.waiting() {
		// The nodes would take a bare name for an official image of Docker Hub.
		isFirst := local != nil && user.revision.Number == 0 && !strings.Contains(image.Tag, "/")

		switch {
		case !isFirst && !user.runsUpload(image.Tag):
			b.unbuilt[user.Name] = why
		case local == nil:
			user.keep()
		default:
			if err := b.upload(ctx, user.Declared, local); err != nil {
				return err
			}
			b.origins[user.Name] = "the image is " + image.Tag + " of this machine, which may not have the current source"
		}
	}
	return nil
}

// buildUndisturbed builds some images. A Dockerfile can name another one of them only by its tag, so it builds them
// again if another checkout has taken such a tag meanwhile.
func (b *builder) buildUndisturbed(ctx context.Context, due []*imageBuild) error {
	var bases []*imageBuild
	for _, image := range due {
		bases = append(bases, image.bases...)
		b.sayNewBases(image)
		if warning := image.PrivateWarning(ctx, b.engine); warning != "" {
			b.sayLine("warning: building " + image.name() + ": " + warning)
		}
	}

	hasLostTag := func(base *imageBuild) bool { return base.isFromSource && !base.result.HasKeptTag(ctx) }
	for round := 1; ; round++ {
		if err := b.runAll(ctx, due); err != nil {
			return err
		}

		at := slices.IndexFunc(bases, hasLostTag)
		if at < 0 {
			return nil
		}
		if round == maxRounds {
			return ui.Failed("other builds on this engine keep replacing the base image %s", bases[at].Tag).
				WithHint("nothing has changed; repeat the command when they have ended")
		}
		b.say(bases[at], "another build on this engine has replaced %s, so the builds run again", bases[at].Tag)
	}
}

// runAll runs some builds side by side. Each must come after its bases. The first failure ends the others.
func (b *builder) runAll(ctx context.Context, due []*imageBuild) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, image := range due {
		image.done = make(chan struct{})
		group.Go(func() (err error) {
			for _, base := range image.bases {
				if !base.isFromSource {
					continue
				}
				select {
				case <-base.done:
				case <-ctx.Done():
					return ctx.Err()
				}
			}

			began := time.Now()
			b.say(image, "building %s from %s", image.Tag, describeSource(image))
			progress := func(line string) { b.sayLine(image.name() + " | " + line) }
			image.result, err = b.engine.Build(ctx, &image.Job, image.built.Inputs, progress)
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
