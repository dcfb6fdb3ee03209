package restic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
)

// NotInstalled is the version of the Program of a machine without restic.
const NotInstalled = "none"

// inspectLimit is the time in which restic must describe itself.
const inspectLimit = 10 * time.Second

// Program describes the restic of a machine. A field is empty if it is unknown.
type Program struct {
	Version string   // "0.14.0", or NotInstalled
	Stores  []string // the kinds of addresses that it is built with: "s3"
}

// inspection is the Program in a file.
type inspection struct {
	file    os.FileInfo
	program Program
}

var lastInspection atomic.Pointer[inspection]

func (i *inspection) isAbout(file os.FileInfo) bool {
	return i != nil && os.SameFile(i.file, file) && i.file.ModTime().Equal(file.ModTime())
}

// Installed describes the restic of this machine. It runs the program only if its file has changed.
func Installed(ctx context.Context) (p Program) {
	path, _ := exec.LookPath("restic") // then Stat fails, too
	file, err := os.Stat(path)
	if err != nil {
		return Program{Version: NotInstalled}
	}
	if last := lastInspection.Load(); last.isAbout(file) {
		return last.program
	}

	version, err := ask(ctx, path, "version")
	if err != nil {
		return p
	}
	_, _ = fmt.Sscanf(version, "restic %s", &p.Version) // otherwise it is unknown

	options, err := ask(ctx, path, "options")
	if err != nil {
		return p
	}
	for _, kind := range slices.Sorted(maps.Keys(credentials)) {
		if strings.Contains(options, " "+kind+".") {
			p.Stores = append(p.Stores, kind)
		}
	}

	lastInspection.Store(&inspection{file, p})
	return p
}

// ask returns the output of a command that needs no repository.
func ask(ctx context.Context, path, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectLimit)
	defer cancel()

	cmd := exec.CommandContext(ctx, path, command)
	cmd.Env, cmd.WaitDelay = (&Repository{}).environment(), time.Second
	out, err := cmd.Output()
	return string(out), err
}

// isBefore reports whether the version is known to be older than 0.minor.
func (p Program) isBefore(minor int) bool {
	var own int
	_, err := fmt.Sscanf(p.Version, "0.%d", &own)
	return err == nil && own < minor
}

// ChangesLinks reports whether a backup changes the target of a symbolic link if that is not UTF-8.
func (p Program) ChangesLinks() bool { return p.isBefore(16) }

// MissingStores returns the kinds of addresses that the program is built without.
func (p Program) MissingStores() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(credentials)), func(kind string) bool {
		return len(p.Stores) == 0 || slices.Contains(p.Stores, kind)
	})
}

// Check returns an error if the program is known not to work with an address. That may be empty.
func (p Program) Check(address string) error {
	const ownBuild = "install the program from https://restic.net as /usr/local/bin/restic"
	switch kind, _, _ := strings.Cut(address, ":"); {
	case p.Version == NotInstalled:
		return core.Errorf(core.CodeUnsupported, "the program restic is not installed").
			WithHint("install restic 0.14 or newer on every node: apt-get install restic")
	case p.isBefore(14):
		return core.Errorf(core.CodeUnsupported, "restic %s is too old: backups need 0.14 or newer", p.Version).
			WithHint(ownBuild)
	case slices.Contains(p.MissingStores(), kind):
		return core.Errorf(core.CodeUnsupported, "restic %s is built without the store %q", p.Version, kind).
			WithHint(ownBuild)
	}
	return nil
}

// blameProgram replaces the failure of a call if restic is unfit, because its own message misleads then.
func (r *Repository) blameProgram(ctx context.Context, failure error) error {
	if errors.Is(failure, errLocked) || errors.Is(failure, ErrWrongPassword) {
		return failure
	}
	if err := Installed(ctx).Check(r.Address); err != nil {
		return err
	}
	return failure
}
