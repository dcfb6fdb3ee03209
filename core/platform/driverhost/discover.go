package driverhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/launch"
)

// discoverers is the number of binaries that are described concurrently. Each needs a short-lived process.
const discoverers = 4

// Problem is a binary that cannot be used, with the reason.
type Problem struct { //nolint:errname // primarily a result of the search, and only sometimes an error
	Path string
	Err  error
}

// Error returns the reason with the name of the file.
func (p Problem) Error() string { return fmt.Sprintf("driver %s: %v", p.Path, p.Err) }

// Unwrap returns the reason.
func (p Problem) Unwrap() error { return p.Err }

// Discover searches all plugin directories for drivers, and describes the accepted ones, sorted by kind and name. An
// unusable binary is a Problem, and does not affect the others. A binary is launched only if the description for its
// digest is not known yet.
func (h *Host) Discover(ctx context.Context) ([]core.Driver, []Problem) {
	files, problems := h.scan()
	drivers := make([]*core.Driver, len(files))
	failed := make([]error, len(files))
	slots := make(chan struct{}, discoverers)
	var group sync.WaitGroup
	for i, f := range files {
		group.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			drivers[i], failed[i] = h.describe(ctx, f)
		})
	}
	group.Wait()
	found := []core.Driver{}
	for i := range files {
		if failed[i] != nil {
			problems = append(problems, Problem{files[i].path, failed[i]})
			continue
		}
		found = append(found, *drivers[i])
	}
	h.mu.Lock()
	h.drivers = found
	h.mu.Unlock()
	h.notify()
	return slices.Clone(found), problems
}

// file is a binary with the name of a driver.
type file struct {
	kind core.DriverKind
	name string
	path string // or the place of its pin
}

// scan returns the binaries by kind and name. If several have the same name, the one in the first directory counts.
func (h *Host) scan() ([]file, []Problem) {
	var problems []Problem
	seen := map[string]file{}
	for _, pin := range h.cfg.Pins {
		seen[binaryName(pin.Kind, pin.Name)] = file{pin.Kind, pin.Name, pin.Place}
	}
	for _, dir := range h.cfg.PluginDirs {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			problems = append(problems, Problem{dir, err})
		}
		for _, e := range entries {
			kind, name, ok := parseName(e.Name())
			if _, taken := seen[e.Name()]; !ok || taken {
				continue
			}
			path, err := filepath.Abs(filepath.Join(dir, e.Name()))
			if err == nil {
				err = checkExecutable(path)
			}
			if err != nil {
				problems = append(problems, Problem{filepath.Join(dir, e.Name()), err})
				continue
			}
			seen[e.Name()] = file{kind, name, path}
		}
	}
	files := make([]file, 0, len(seen))
	for _, f := range seen {
		files = append(files, f)
	}
	slices.SortFunc(files, func(a, b file) int {
		return strings.Compare(binaryName(a.kind, a.name), binaryName(b.kind, b.name))
	})
	return files, problems
}

// parseName parses instar-KIND-NAME. Other files are not drivers.
func parseName(name string) (core.DriverKind, string, bool) {
	for _, kind := range kinds {
		if driver, ok := strings.CutPrefix(name, binaryName(kind, "")); ok && core.CheckName("driver", driver) == nil {
			return kind, driver, true
		}
	}
	return "", "", false
}

func checkExecutable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0 {
		return core.Errorf(core.CodeInvalid, "it is not an executable file (%s)", info.Mode())
	}
	if info.Mode().Perm()&0o002 != 0 {
		return core.Errorf(core.CodeDenied, "any user can write to it (%s)", info.Mode()).WithHint("chmod o-w %s", path)
	}
	return nil
}

// locate returns the binary of a driver and its digest.
func (h *Host) locate(kind core.DriverKind, driver string) (image, error) {
	if pin := h.pin(kind, driver); pin != nil {
		return h.locatePinned(pin)
	}

	name := binaryName(kind, driver)
	for _, dir := range h.cfg.PluginDirs {
		path, err := filepath.Abs(filepath.Join(dir, name))
		if err != nil {
			return image{}, err
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := checkExecutable(path); err != nil {
			return image{}, fmt.Errorf("driver %s: %w", path, err)
		}
		return h.images.read(path)
	}
	return image{}, core.Errorf(core.CodeNotFound, "no %s in %s", name, strings.Join(h.cfg.PluginDirs, ", ")).
		WithHint("install the driver with `instar cluster configure DIR -driver FILE`")
}

// accepted is like locate, for a binary that will be launched: a pin or the lock file must have its digest.
func (h *Host) accepted(kind core.DriverKind, driver string) (image, error) {
	img, err := h.locate(kind, driver)
	if err != nil {
		return image{}, err
	}
	if filepath.Dir(img.path) == h.cfg.TrustedDir || h.pin(kind, driver) != nil {
		return img, nil
	}
	if h.cfg.AutoLock {
		if err := h.lock.LockNew(img.path, img.digest); err != nil {
			return image{}, err
		}
	}
	return img, h.lock.Check(img.path, img.digest)
}

// describe returns the description of a binary from the cache, or launches it once to read it.
func (h *Host) describe(ctx context.Context, f file) (*core.Driver, error) {
	img, err := h.accepted(f.kind, f.name)
	if err != nil {
		return nil, err
	}
	cache := description.CacheDir(h.cfg.StateDir)
	entry := filepath.Join(cache, strings.TrimPrefix(string(img.digest), "sha256:")+".json")
	var d core.Driver
	// The description is only a cache, so an unreadable entry is replaced.
	if err := durable.ReadJSON(entry, &d); err != nil || d.Format != core.Format || d.Kind != f.kind || d.Name != f.name {
		d, err = h.ask(ctx, f, img)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(os.MkdirAll(cache, 0o700), durable.WriteJSON(entry, d)); err != nil {
			h.log.Warn("remembering a description", "error", err)
		}
	}
	d = h.identified(d, img.path, img.digest)
	return &d, nil
}

// ask launches a binary only to read its description.
func (h *Host) ask(ctx context.Context, f file, img image) (described core.Driver, err error) {
	err = h.withProcess(ctx, f.kind, img, func(driver sdk.Driver, protocol int, limit time.Duration) error {
		desc, err := describe(ctx, driver, f.kind, f.name, limit)
		if err != nil {
			return err
		}
		described, err = Driver(desc, protocol)
		return err
	})
	return described, err
}

// CheckTarget asks a driver whether it would accept a configuration. One that cannot tell accepts it.
func (h *Host) CheckTarget(ctx context.Context, target TargetConfig) error {
	img, err := h.accepted(target.Kind, target.Driver)
	if err != nil {
		return err
	}

	err = h.withProcess(ctx, target.Kind, img, func(driver sdk.Driver, _ int, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return driver.(sdk.TargetChecker).CheckTarget(ctx, target.Config) // every client is one
	})
	if sdk.CodeOf(err) == sdk.CodeUnsupported {
		return nil
	}
	return err
}

// withProcess launches a binary for calls that need no target.
func (h *Host) withProcess(
	ctx context.Context, kind core.DriverKind, img image,
	call func(driver sdk.Driver, protocol int, limit time.Duration) error,
) (err error) {
	root := filepath.Join(h.cfg.StateDir, "describing")
	if err := os.MkdirAll(root, 0o700); err != nil {
		return err
	}
	dir, err := newLaunchDir(root)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // has only the keys and the log of the ended process
	attempt := h.starts.begin(img.path, &h.timing)
	defer func() { attempt.end(err) }()
	proc, err := launch.Start(ctx, launch.Options{
		Path: img.path, Dir: dir, SocketDir: h.sockets, Log: filepath.Join(dir, "log"),
		Env: launch.Environment(h.cfg.Logger.GetLevel()), Timeout: attempt.handshake, Logger: h.log.Named("plugin"),
	})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := proc.Stop(ctx); err != nil {
			h.log.Error("ending a process that was only to describe itself", "error", err)
		}
	}()
	driver, err := proc.Driver(sdk.Kind(kind))
	if err != nil {
		return err
	}
	return call(driver, proc.State().Protocol, attempt.describe)
}
