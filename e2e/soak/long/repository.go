package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// lastRelease is the file that names the commit of the last release.
const lastRelease = "e2e/testdata/released/last"

// repository is the top folder of a checkout.
type repository string

// change has the paths that one commit has touched.
type change []string

// version names what is checked out: the commit, and a hash of the files that differ from it.
func (r repository) version() (string, error) {
	commit, err := r.git("rev-parse", "--short=8", "HEAD")
	if err != nil {
		return "", err
	}
	commit = strings.TrimSpace(commit)

	edited, err := r.uncommitted()
	if err != nil || len(edited) == 0 {
		return commit, err
	}
	hash := sha256.New()
	for _, path := range edited {
		content, _ := os.ReadFile(filepath.Join(string(r), path)) // a removed file counts by its name
		fmt.Fprintf(hash, "%q %q\n", path, content)
	}
	return fmt.Sprintf("%s+%.4x", commit, hash.Sum(nil)), nil
}

// changesSinceRelease returns what is not committed, and then the commits since the last release, newest first.
func (r repository) changesSinceRelease() ([]change, error) {
	edited, err := r.uncommitted()
	if err != nil {
		return nil, err
	}
	release, err := os.ReadFile(filepath.Join(string(r), lastRelease))
	if err != nil {
		return nil, err
	}

	// Each commit begins with the byte 1.
	log, err := r.git("log", "-z", "--no-renames", "--name-only", "--format=%x01",
		strings.TrimSpace(string(release))+"..HEAD")
	if err != nil {
		return nil, fmt.Errorf("%w (a shallow clone needs `git fetch --unshallow`)", err)
	}

	changes := []change{edited}
	for commit := range strings.SplitSeq(log, "\x01") {
		changes = append(changes, paths(commit))
	}
	return changes, nil
}

// files returns the paths of all files that git knows or does not ignore, in their order. Some may be deleted.
func (r repository) files() ([]string, error) {
	list, err := r.git("ls-files", "-z", "--cached", "--others", "--exclude-standard")
	return slices.Sorted(slices.Values(paths(list))), err
}

func (r repository) uncommitted() (change, error) {
	edited, err := r.git("diff", "-z", "--no-renames", "--name-only", "HEAD")
	if err != nil {
		return nil, err
	}
	added, err := r.git("ls-files", "-z", "--others", "--exclude-standard")
	return paths(edited + added), err
}

// paths splits what git prints with -z.
func paths(list string) change {
	return strings.FieldsFunc(list, func(r rune) bool { return r == 0 || r == '\n' })
}

func (r repository) git(args ...string) (string, error) {
	var message strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = string(r), &message

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(message.String()))
	}
	return string(out), nil
}
