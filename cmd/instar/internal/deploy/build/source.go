package build

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/instarhq/instar/cmd/instar/internal/passwords"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Describe returns what a job builds from. What cannot be read stays unknown.
func (j *Job) Describe(ctx context.Context) (built core.Built) {
	if spec.IsRemoteContext(j.Context) {
		return built
	}

	commit, err := j.git(ctx, "rev-parse", "--verify", "HEAD")
	if err == nil {
		if changes, err := j.git(ctx, "status", "--porcelain", "--untracked-files=normal", "--", "."); err == nil {
			built.Commit, built.Uncommitted = commit, changes != ""
		}
	}

	if !j.Varies && !j.hasPasswordArgument() {
		built.Inputs, _ = j.digestInputs(ctx, built.Commit) // the build reports a file that it needs, and cannot read
	}
	return built
}

// hasPasswordArgument reports whether the digest of the inputs could confirm a guess of a password.
func (j *Job) hasPasswordArgument() bool {
	for name, value := range j.Args {
		isPassword := passwords.IsName(name) || passwords.InCommand([]string{value}) != ""
		if isPassword && value != "" {
			return true
		}
	}
	return false
}

func (j *Job) git(ctx context.Context, args ...string) (string, error) {
	// A refreshed index would change a context that includes .git.
	args = append([]string{"--no-optional-locks", "-c", "core.fsmonitor=false", "-C", j.Context}, args...)
	out, err := exec.CommandContext(ctx, "git", args...).Output()
	return strings.TrimSpace(string(out)), err
}

// digestInputs returns a digest that changes with all that this machine gives the builder, except for secrets. It is
// the same in another checkout. In doubt it includes a file, because a needless build does less harm than a missing
// one.
func (j *Job) digestInputs(ctx context.Context, commit string) (core.Digest, error) {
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

	root, err := filepath.EvalSymlinks(j.Context)
	if err != nil {
		return "", err
	}
	ignored, err := j.readIgnored()
	if err != nil {
		return "", err
	}

	walk := &contextWalk{root: root, commit: commit, ignored: ignored, sum: sum, secrets: j.secretFiles()}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		return walk.add(path, entry)
	})
	if err != nil {
		return "", err
	}
	return core.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil))), nil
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

// readIgnored returns the patterns of .dockerignore. It fails if some builders prefer another file that exists.
func (j *Job) readIgnored() (*patternmatcher.PatternMatcher, error) {
	others := []string{filepath.Join(j.Context, ".containerignore")}
	if file := j.dockerfile(); file != "" {
		others = append(others, file+".dockerignore", file+".containerignore")
	}
	for _, other := range others {
		if _, err := os.Stat(other); err == nil {
			return nil, errors.New("builders differ in the files that they ignore")
		}
	}

	text, err := os.ReadFile(filepath.Join(j.Context, ".dockerignore"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return patternmatcher.New(patterns)
}

// contextWalk adds the files of a context to a digest.
type contextWalk struct {
	root, commit string
	ignored      *patternmatcher.PatternMatcher
	secrets      map[string]bool // by path
	sum          hash.Hash
}

func (w *contextWalk) add(path string, entry fs.DirEntry) error {
	name, err := filepath.Rel(w.root, path)
	if err != nil || name == "." {
		return err
	}

	isIgnored, err := w.ignored.MatchesOrParentMatches(name)
	switch {
	case err != nil:
		return err
	case isIgnored && entry.IsDir() && !w.ignored.Exclusions():
		return filepath.SkipDir
	case isIgnored:
		return nil
	case w.secrets[path]:
		return errors.New("the context has the file of a secret")
	case name == ".git" && entry.IsDir(): // no two clones have the same files there
		fmt.Fprintln(w.sum, w.commit)
		return filepath.SkipDir
	}

	info, err := entry.Info()
	if err != nil {
		return err
	}
	fmt.Fprintf(w.sum, "%q %s\n", name, info.Mode()&^0o020) // the umask of a checkout decides on that bit

	switch {
	case info.Mode().IsRegular():
		return addFile(w.sum, path)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		fmt.Fprintf(w.sum, "%q\n", target)
		return err
	}
	return nil
}

func addFile(to io.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}

	content := sha256.New()
	_, err = io.Copy(content, file)
	fmt.Fprintf(to, "%x\n", content.Sum(nil))
	return errors.Join(err, file.Close())
}
