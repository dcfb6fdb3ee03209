package installed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/sdk"
)

// Request says what to install.
type Request struct {
	Source  string // path or URL of the binary
	SHA256  string // hex digits that it must have, with or without sha256: before them; empty: any
	Upgrade bool   // replace a different binary of the same name
	Force   bool   // also if the new one refuses a target or one of Workloads

	Workloads []Block // of the services
}

// Outcome is the result of an installation.
type Outcome struct {
	lockfile.Installation
	Replaced string `json:"replaced,omitempty"` // the version before, if there was another one
	Already  bool   `json:"already"`            // it was there, and nothing has changed
	Searched bool   `json:"searched"`           // instard searches the directory
}

// Install copies a binary into the driver directory and adds it to the lock file. It checks the digest first, then
// starts the copy once to read its description: a binary that does not run in that directory is not installed.
func (m Machine) Install(ctx context.Context, r Request) (Outcome, error) {
	if err := m.check(); err != nil {
		return Outcome{}, err
	}
	want, err := digestOf(r.SHA256)
	if err != nil {
		return Outcome{}, err
	}
	source, err := open(ctx, r.Source, want)
	if err != nil {
		return Outcome{}, err
	}
	dir, err := m.dir()
	if err != nil {
		return Outcome{}, errors.Join(err, source.Close())
	}
	if err := os.MkdirAll(dir, 0o755); err != nil { // drivers are not secret, and other users' instards may run them
		return Outcome{}, errors.Join(fmt.Errorf("driver directory: %w", err), source.Close())
	}
	copied, err := copyTo(dir, source)
	if err != nil {
		return Outcome{}, fmt.Errorf("copy %s: %w", r.Source, err)
	}
	defer func() { _ = os.Remove(copied.path) }() // it has been renamed, unless there was an error
	if want != "" && copied.digest != want {
		return Outcome{}, core.Errorf(core.CodeConflict, "%s has the digest %s, not %s", r.Source, copied.digest, want).
			WithHint("nothing was started or installed; compare the digest with the one that the vendor publishes")
	}
	i, err := m.describe(ctx, copied.path, r)
	if err != nil {
		return Outcome{}, err
	}
	i.Path, i.Digest, i.Size = filepath.Join(dir, i.fileName()), copied.digest, copied.size
	i.Origin, i.At = source.origin, time.Now().UTC().Truncate(time.Second)
	out, err := m.place(copied.path, i.Installation, r.Upgrade)
	out.Searched = m.searched(dir)
	return out, err
}

// place renames the binary to its final name, unless another one exists that may not be replaced.
func (m Machine) place(temporary string, i lockfile.Installation, upgrade bool) (Outcome, error) {
	out := Outcome{Installation: i}
	name := filepath.Base(i.Path)
	err := m.lock().Install(temporary, i, func(c lockfile.Content) error {
		there, err := lockfile.Digest(i.Path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		before, known := c.Installed[name]
		switch {
		case known && before.Path != i.Path && exists(before.Path):
			return core.Errorf(core.CodeConflict, "%s is installed at %s", name, before.Path).
				WithHint("remove it there first, or install into the same directory: -dir %s", filepath.Dir(before.Path))
		case there == i.Digest && c.Drivers[name] == string(i.Digest) && known:
			out.Already, out.Installation = true, before
			return errAlready
		case there != "" && there != i.Digest && !upgrade:
			return core.Errorf(core.CodeConflict, "%s already exists (%s, %s); this is version %s, %s",
				i.Path, versionOf(before, there), there, i.Version, i.Digest).
				WithHint("to replace it, also while instard runs: -upgrade")
		}
		if there != "" && there != i.Digest {
			out.Replaced = versionOf(before, there)
		}
		return nil
	})
	if errors.Is(err, errAlready) {
		return out, nil
	}
	return out, err
}

// errAlready ends an installation that has nothing to do.
var errAlready = errors.New("installed already")

func versionOf(i lockfile.Installation, there core.Digest) string {
	if i.Digest == there {
		return "version " + i.Version
	}
	return "another binary"
}

// described is a binary that has described itself.
type described struct{ lockfile.Installation }

func (d described) fileName() string { return "instar-" + string(d.Kind) + "-" + d.Name }

// describe starts the copy of a binary once, like instard does.
func (m Machine) describe(ctx context.Context, path string, r Request) (described, error) {
	d, protocol, err := ask(ctx, path, r.Source, func(ctx context.Context, driver sdk.Driver, d *sdk.Description) error {
		if err := description.Validate(*d); err != nil {
			return core.Errorf(core.CodeInvalid, "%s: %w", r.Source, err)
		}
		if err := m.checkUnpinned(core.DriverKind(d.Kind), d.Name); err != nil {
			return err
		}
		if !r.Upgrade || r.Force {
			return nil
		}
		return m.checkFit(ctx, driver, d, r.Workloads)
	})
	if err != nil {
		return described{}, err
	}
	i := lockfile.Installation{Kind: core.DriverKind(d.Kind), Name: d.Name, Version: d.Version, Protocol: protocol}
	switch i.Kind {
	case core.DriverCompute, core.DriverTraffic, core.DriverMetrics:
	default:
		return described{}, core.Errorf(core.CodeInvalid,
			"the kind of the driver is %q, but must be compute, traffic or metrics", d.Kind)
	}
	if err := core.CheckName("driver", i.Name); err != nil {
		return described{}, err
	}
	return described{i}, nil
}
