package build

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compose"
	"github.com/instarhq/instar/core/spec"
)

const (
	// endLines is how many lines of a failed build its error has.
	endLines = 15
	// stopPatience is how long an interrupted build may clear up.
	stopPatience = 5 * time.Second
	// shortestSecret is the length from which a part of a secret is masked.
	shortestSecret = 4

	// inputsLabel makes other inputs give another image, even if the build cache has all its layers. Otherwise no new
	// revision would record them, and the next client without that cache would release them.
	inputsLabel = "com.github.instarhq.inputs"
)

// Job is the build of one image.
type Job struct {
	core.Build
	compose.BuildExtras
	Tag          string
	Architecture string // empty: that of the engine
}

// FailedError is a build that has failed, with its last lines.
type FailedError struct {
	error
	End []string
}

// dockerfile returns the path of the Dockerfile; empty: this machine has none to read.
func (j *Job) dockerfile() string {
	switch {
	case j.Inline != "" || spec.IsRemoteContext(j.Context):
		return ""
	case filepath.IsAbs(j.Dockerfile):
		return j.Dockerfile
	case j.Dockerfile != "":
		return filepath.Join(j.Context, j.Dockerfile)
	}

	for _, name := range []string{"Dockerfile", "dockerfile", "Containerfile"} {
		if _, err := os.Stat(filepath.Join(j.Context, name)); err == nil {
			return filepath.Join(j.Context, name)
		}
	}
	return filepath.Join(j.Context, "Dockerfile")
}

// CheckFiles returns an error if this machine lacks the context or the Dockerfile.
func (j *Job) CheckFiles() error {
	if spec.IsRemoteContext(j.Context) {
		return nil
	}
	for _, path := range []string{j.Context, cmp.Or(j.dockerfile(), j.Context)} {
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("%s: %w", path, errors.Unwrap(err))
		}
	}
	return nil
}

// Uses reports whether the build may begin with, or copy from, the image with a tag.
func (j *Job) Uses(tag string) bool {
	if file, err := j.parse(); err == nil {
		for _, image := range j.baseImages(file) {
			if IsSameImage(image.Name, tag) {
				return true
			}
		}
	}

	// Docker's old builder also runs the stages that the target does not need, and a remote Dockerfile is unknown.
	text, _ := os.ReadFile(j.dockerfile()) // the build reports that
	name := regexp.QuoteMeta(strings.TrimSuffix(tag, ":latest")) + `(:latest)?`

	inFile := regexp.MustCompile(`(?im)(^\s*FROM\s+(--\S+\s+)*|\bfrom=|^\s*ARG\s+\w+="?)` + name + `([\s,"]|$)`)
	asValue := regexp.MustCompile(`(^|docker-image://)` + name + `$`)
	return inFile.MatchString(string(text)+j.Inline) ||
		slices.ContainsFunc(slices.AppendSeq(slices.Clone(j.Flags), maps.Values(j.Args)), asValue.MatchString)
}

// Result is the image that a build has made.
type Result struct {
	ID string

	tag, tagged string // its name, and when it last got one
}

// HasKeptTag reports whether no other build on the same engine has taken the name of the image since.
func (r *Result) HasKeptTag(ctx context.Context) bool {
	now, err := inspect(ctx, r.tag)
	return err == nil && now.ID == r.ID && now.Metadata.LastTagTime == r.tagged
}

// Build builds an image, which exists at least until Close, and gives it its tag. say gets each line of the progress.
func (e *Engine) Build(ctx context.Context, j *Job, inputs core.Digest, say func(string)) (*Result, error) {
	if e.isOld && len(j.Secrets) > 0 {
		return nil, errors.New("its secrets need BuildKit: install Docker's plugin buildx, and unset DOCKER_BUILDKIT")
	}
	secrets, err := j.readSecrets()
	if err != nil {
		return nil, err
	}

	// Another checkout can take the tag at any moment, so the build also gets a name that only this command knows.
	// Unlike the id from --iidfile, that name keeps the engine from removing an image that has lost its tag.
	handle := "localhost/instar-build:" + strings.ToLower(rand.Text())
	e.removeLater(handle)
	command := []string{"build", "--tag", handle}
	if inputs != "" {
		command = append(command, "--label", inputsLabel+"="+string(inputs))
	}

	folder, remove := e.renameContext(j, say)
	defer remove()

	cmd := exec.CommandContext(ctx, e.Program, slices.Concat(command, e.flags, secrets.flags, e.args(j, folder))...)
	cmd.Env, cmd.Stdin = slices.Concat(e.env, secrets.env), strings.NewReader(j.Inline)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopPatience

	output, writer := io.Pipe()
	cmd.Stdout, cmd.Stderr = writer, writer
	result := make(chan error, 1)
	go func() {
		result <- cmd.Run()
		_ = writer.Close() // it never fails
	}()

	end := passLines(output, secrets.mask, say)
	if err := <-result; err != nil {
		return nil, &FailedError{fmt.Errorf("%s build: %w", e.Program, err), end}
	}

	image, err := inspect(ctx, handle)
	if err != nil {
		return nil, err
	}

	// A builder may ignore the platform, and a base image may be for another one.
	if j.Architecture != "" && image.Architecture != j.Architecture {
		return nil, fmt.Errorf("the image is for %s, and the nodes are %s", image.Architecture, j.Architecture)
	}
	return &Result{ID: image.ID, tag: j.Tag, tagged: image.Metadata.LastTagTime}, nil
}

// renameContext returns a link to the context, with a name that no build has used. BuildKit keeps a copy of each
// context by its name, and would not read a file again whose size and date are the same. Layers are cached by content,
// so they are still reused.
func (e *Engine) renameContext(j *Job, say func(string)) (folder string, remove func()) {
	if !e.hasBuildKit() || spec.IsRemoteContext(j.Context) {
		return j.Context, func() {}
	}

	link := filepath.Join(os.TempDir(), "instar-context-"+strings.ToLower(rand.Text()))
	target, err := filepath.Abs(j.Context)
	if err == nil {
		err = os.Symlink(target, link) // Windows lets only some users make a link
	}
	if err != nil {
		say(fmt.Sprintf("warning: BuildKit may miss an edit that keeps the size and the date of a file, because no link "+
			"to the context can be made: %v. Give each edited file a new date", err))
		return j.Context, func() {}
	}
	return link, func() { _ = os.Remove(link) } // a link that stays does no harm
}

func (e *Engine) args(j *Job, folder string) []string {
	args := append(slices.Clone(j.Flags), "--tag", j.Tag)
	if file := cmp.Or(j.dockerfile(), j.Dockerfile); file != "" {
		args = append(args, "--file", file)
	} else if j.Inline != "" {
		args = append(args, "--file", "-")
	}
	if j.Target != "" {
		args = append(args, "--target", j.Target)
	}

	// With this flag, Podman pulls a base image although it has one.
	if e.IsForeign(j) || os.Getenv("DOCKER_DEFAULT_PLATFORM") != "" {
		args = append(args, "--platform", "linux/"+cmp.Or(j.Architecture, e.Architecture))
	}
	for _, name := range slices.Sorted(maps.Keys(j.Args)) {
		args = append(args, "--build-arg", name+"="+j.Args[name])
	}
	return append(args, "--", folder)
}

// IsForeign reports whether a job is for another processor than that of the engine.
func (e *Engine) IsForeign(j *Job) bool {
	return j.Architecture != "" && j.Architecture != e.Architecture
}

// passLines passes output on until its end, and returns its last lines.
func passLines(output io.Reader, mask *strings.Replacer, say func(string)) (end []string) {
	for reader := bufio.NewReader(output); ; {
		line, err := reader.ReadString('\n')
		line = strings.TrimRight(mask.Replace(line), "\r\n ")
		if line != "" {
			say(line)
			end = append(end[max(0, len(end)+1-endLines):], line)
		}
		if err != nil {
			return end
		}
	}
}

// givenSecrets has what passes the secrets of a job to the engine, and what keeps them out of its output.
type givenSecrets struct {
	flags, env []string
	mask       *strings.Replacer
}

func (j *Job) readSecrets() (given givenSecrets, _ error) {
	var lines []string
	for i, secret := range j.Secrets {
		value, source, err := j.readSecret(secret)
		if err != nil {
			return given, fmt.Errorf("secret %s: %w", secret.ID, err)
		}

		// Its own name could be one that changes what the engine's program does.
		if source == "" {
			name := fmt.Sprint("INSTAR_BUILD_SECRET_", i)
			source, given.env = "env="+name, append(given.env, name+"="+value)
		}
		given.flags = append(given.flags, "--secret", "id="+secret.ID+","+source)
		lines = append(lines, strings.Split(value, "\n")...)
	}

	var pairs []string
	slices.SortFunc(lines, func(a, b string) int { return len(b) - len(a) })
	for _, line := range lines {
		line = strings.TrimSpace(line)
		if len(line) >= shortestSecret {
			pairs = append(pairs, line, "***")
		}
	}
	given.mask = strings.NewReplacer(pairs...)
	return given, nil
}

// readSecret returns a value, and for a file also the field of --secret that names it.
func (j *Job) readSecret(secret core.BuildSecret) (value, field string, _ error) {
	if secret.File == "" {
		value = cmp.Or(j.Values[secret.Env], os.Getenv(secret.Env))
		if value == "" {
			return "", "", fmt.Errorf("the variable %s has no value", secret.Env)
		}
		return value, "", nil
	}

	file := secret.File
	if rest, isInHome := strings.CutPrefix(file, "~/"); isInHome {
		file = filepath.Join(os.Getenv("HOME"), rest)
	}
	data, err := os.ReadFile(file)

	field = "src=" + file
	if strings.ContainsAny(file, `,"`) { // the flag is a line of CSV
		field = `"` + strings.ReplaceAll(field, `"`, `""`) + `"`
	}
	return string(data), field, err
}
