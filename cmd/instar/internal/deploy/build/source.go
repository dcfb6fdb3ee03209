package build

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/scrypt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/dockerfile"
	"github.com/instarhq/instar/core/platform/passwords"
	"github.com/instarhq/instar/core/spec"
)

// imageScheme begins an additional context that is an image.
const imageScheme = "docker-image://"

// Describe returns what a job builds from: the same in each checkout, and with each engine. The engine may be nil.
// An error says why the inputs are unknown, and the commit is valid all the same.
func (j *Job) Describe(
	ctx context.Context, e *Engine, findBase func(dockerfile.Image) (Base, error),
) (built core.Built, _ error) {
	if spec.IsRemoteContext(j.Context) {
		return built, errors.New("its context is remote")
	}
	built = readCommit(ctx, j.Context)

	file, err := j.parse()
	switch {
	case err != nil:
		return built, fmt.Errorf("instar cannot follow its Dockerfile: %w", err)
	case file.Downloads:
		return built, errors.New("it has an ADD of a URL without --checksum")
	case j.flagValues("--no-cache") != nil:
		return built, errors.New("it has no_cache")
	}

	bases, sources := core.BaseImages{}, slices.Concat(file.Copied, file.Seen)
	for _, image := range j.baseImages(file) {
		base, err := findBase(image)
		if err != nil {
			return built, err
		}
		bases = append(bases, core.BaseImage{Name: image.Name, Architecture: image.Architecture, Digest: base.Digest})

		if base.mayChangeSources(file) {
			sources, file.Args = everything, slices.Collect(maps.Keys(j.Args))
		}
	}

	sum := sha256.New()
	in := &inputs{Job: j, sum: sum}
	in.addSettings(file, bases)
	if err := in.addContexts(ctx, e, sources); err != nil {
		return built, err
	}

	// Every viewer can read the digest, and must not be able to try many guesses of a password against it.
	digest := sum.Sum(nil)
	if in.hasPassword {
		digest, err = scrypt.Key(digest, []byte("instar build"), 1<<17, 8, 1, sha256.Size)
		if err != nil {
			return built, err
		}
	}
	built.Inputs, built.Bases = core.Digest(fmt.Sprintf("sha256:%x", digest)), &bases
	return built, nil
}

func (j *Job) parse() (*dockerfile.File, error) {
	text := j.Inline
	if text == "" {
		data, err := os.ReadFile(j.dockerfile())
		if err != nil {
			return nil, err
		}
		text = string(data)
	}
	return dockerfile.Parse(text, dockerfile.Options{Target: j.Target, Args: j.Args, Architecture: j.Architecture})
}

func (j *Job) flagValues(name string) (values []string) {
	for _, flag := range j.Flags {
		if value, ok := strings.CutPrefix(flag, name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// baseImages returns the images of a Dockerfile. An additional context takes the place of the image with its name.
func (j *Job) baseImages(file *dockerfile.File) []dockerfile.Image {
	images := slices.Clone(file.Images)
	var added []dockerfile.Image
	for _, flag := range j.flagValues("--build-context") {
		name, source, _ := strings.Cut(flag, "=")
		images = slices.DeleteFunc(images, func(image dockerfile.Image) bool { return IsSameImage(image.Name, name) })
		if image, ok := strings.CutPrefix(source, imageScheme); ok {
			added = append(added, dockerfile.Image{Name: image, Architecture: j.Architecture})
		}
	}
	return append(images, added...)
}

// readCommit leaves the commit empty outside of a repository.
func readCommit(ctx context.Context, dir string) core.Built {
	commit, err := git(ctx, dir, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return core.Built{}
	}
	changes, err := git(ctx, dir, "status", "--porcelain", "--untracked-files=normal", "--", ".")
	if err != nil {
		return core.Built{}
	}
	return core.Built{Commit: commit, Uncommitted: changes != ""}
}

func git(ctx context.Context, dir string, args ...string) (string, error) {
	// A refreshed index would change a context that includes .git.
	args = append([]string{"--no-optional-locks", "-c", "core.fsmonitor=false", "-C", dir}, args...)
	out, err := exec.CommandContext(ctx, "git", args...).Output()
	return strings.TrimSpace(string(out)), err
}

// inputs writes all that decides an image into a digest. Revisions keep that digest, so a change of what it writes
// releases every built service again.
type inputs struct {
	*Job
	sum         io.Writer
	hasPassword bool
}

func (in *inputs) addSettings(file *dockerfile.File, bases core.BaseImages) {
	fmt.Fprintf(in.sum, "%q %q\n", file.Instructions, in.Architecture)
	for _, base := range bases {
		fmt.Fprintf(in.sum, "base %q %q\n", base.Name, base.Digest)
	}
	for _, secret := range in.Secrets { // Docker's cache ignores their values, too
		fmt.Fprintf(in.sum, "secret %q\n", secret.ID)
	}

	// The other flags name caches, tags and paths of this machine.
	fmt.Fprintf(in.sum, "%q %q %q\n", in.flagValues("--label"), in.flagValues("--add-host"), in.flagValues("--network"))

	// An argument that no stage declares, such as a proxy, does not change the image.
	for _, name := range slices.Sorted(maps.Keys(in.Args)) {
		isForBuilder := strings.HasPrefix(name, "BUILDKIT_") || name == "SOURCE_DATE_EPOCH"
		if isForBuilder || slices.Contains(file.Args, name) {
			value := in.Args[name]
			fmt.Fprintf(in.sum, "arg %q %q\n", name, value)
			in.hasPassword = in.hasPassword || passwords.IsName(name) || passwords.InCommand([]string{value}) != ""
		}
	}
}

func (in *inputs) addContexts(ctx context.Context, e *Engine, sources []string) error {
	ignoreFile, err := in.ignoreFile(e)
	if err != nil {
		return err
	}
	if err := in.addFolder(ctx, in.Context, ignoreFile, sources); err != nil {
		return err
	}

	// A client that cannot see a base image does not know of the sources which that image adds.
	fmt.Fprintf(in.sum, "sources %q\n", sources)

	for _, flag := range in.flagValues("--build-context") {
		name, source, _ := strings.Cut(flag, "=")
		fmt.Fprintf(in.sum, "context %q\n", name)
		if strings.HasPrefix(source, imageScheme) {
			continue
		}
		if spec.IsRemoteContext(source) {
			return fmt.Errorf("its context %s is remote", name)
		}

		ignoreFile := filepath.Join(source, ".dockerignore")
		if e != nil && !e.hasBuildKit() { // not every Podman reads it
			ignoreFile = os.DevNull
		}
		if err := in.addFolder(ctx, source, ignoreFile, everything); err != nil {
			return err
		}
	}
	return nil
}

func (in *inputs) addFolder(ctx context.Context, dir, ignoreFile string, sources []string) error {
	f, err := openFolder(dir, ignoreFile)
	if err != nil {
		return err
	}
	entries, err := f.list(ctx, sources)
	if err != nil {
		return err
	}

	secrets := in.secretFiles()
	for _, found := range entries {
		switch {
		case found.name == ".git": // no two clones have the same files there
			commit, _ := git(ctx, dir, "rev-parse", "--verify", "HEAD") // a new repository has none
			fmt.Fprintf(in.sum, "commit %q\n", commit)
			continue
		case found.mode&fs.ModeSymlink != 0: // macOS gives it other permissions than Linux
			found.mode = fs.ModeSymlink
		case found.mode.IsDir(): // it inherits that bit from the place of the checkout
			found.mode &^= fs.ModeSetgid
		}

		in.hasPassword = in.hasPassword || secrets[found.path]
		if err := errors.Join(ctx.Err(), found.write(in.sum)); err != nil {
			return err
		}
	}
	return nil
}

func (j *Job) secretFiles() map[string]bool {
	files := map[string]bool{}
	for _, secret := range j.Secrets {
		if path, err := filepath.EvalSymlinks(secret.File); err == nil {
			files[path] = true
		}
	}
	return files
}

// EarlierInputs returns the digest that clients recorded before they knew base images. It covers the whole context.
func (j *Job) EarlierInputs(ctx context.Context, commit string) (core.Digest, error) {
	ignoreFile := filepath.Join(j.Context, ".dockerignore")
	if used, _ := j.ignoreFile(nil); used != ignoreFile {
		return "", fmt.Errorf("earlier clients did not read %s", used)
	}
	f, err := openFolder(j.Context, ignoreFile)
	if err != nil {
		return "", err
	}
	entries, err := f.list(ctx, everything)
	if err != nil {
		return "", err
	}

	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q %q %q %q\n", j.Inline, j.Target, j.Args, j.Flags, j.Architecture)
	for _, secret := range j.Secrets {
		fmt.Fprintf(sum, "%q\n", secret.ID)
	}
	if file := j.dockerfile(); file != "" {
		if err := addFile(sum, file); err != nil {
			return "", err
		}
	}

	for _, found := range entries {
		if found.name == ".git" && found.mode.IsDir() {
			fmt.Fprintln(sum, commit)
		} else if err := found.write(sum); err != nil {
			return "", err
		}
	}
	return core.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil))), nil
}
