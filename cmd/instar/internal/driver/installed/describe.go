package installed

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/launch"
)

// describeGrace is how long a binary may take to describe itself, and to end after that.
const describeGrace = 5 * time.Second

// Bundled returns the descriptions of drivers with the given name that are next to the client's binary or in PATH: at
// most one of each kind.
func Bundled(ctx context.Context, name string) ([]core.Driver, error) {
	if err := core.CheckName("driver", name); err != nil {
		return nil, err
	}
	var out []core.Driver
	for _, kind := range []core.DriverKind{core.DriverCompute, core.DriverTraffic, core.DriverMetrics} {
		path := bundledPath("instar-" + string(kind) + "-" + name)
		if path == "" {
			continue
		}
		d, protocol, err := ask(ctx, path, path, nil)
		if err != nil {
			return out, err
		}
		driver, err := description.Driver(d, protocol)
		if err != nil {
			return out, core.Errorf(core.CodeInvalid, "%s: %w", path, err)
		}
		driver.Path = path
		out = append(out, driver)
	}
	return out, nil
}

// bundledPath finds a program next to the client's binary, or else in PATH. It returns an empty path if there is none.
func bundledPath(file string) string {
	if self, err := os.Executable(); err == nil {
		if target, err := filepath.EvalSymlinks(self); err == nil {
			self = target
		}
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), file)); err == nil {
			return path
		}
	}
	path, err := exec.LookPath(file)
	if err != nil {
		return ""
	}
	return path
}

// ask starts a binary once to read its description. source is the name of the binary in errors. check may be nil.
func ask(
	ctx context.Context, path, source string, check func(context.Context, sdk.Driver, *sdk.Description) error,
) (d sdk.Description, protocol int, err error) {
	dir, err := launch.TempDir("id-")
	if err != nil {
		return d, 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // only keys of a process that has ended
	p, err := launch.Start(ctx, launch.Options{
		Path: path, Dir: filepath.Join(dir, "l"), SocketDir: dir, Log: filepath.Join(dir, "log"),
		Env: launch.Environment(hclog.Warn),
	})
	if start := (*launch.StartError)(nil); errors.As(err, &start) {
		start.Path = source // the path may be that of a copy
	}
	if err != nil {
		return d, 0, core.Errorf(core.CodeInvalid, "this is not a driver for this machine: %w", err).
			WithHint("give the binary itself, for this architecture, not an archive; for details: instar driver verify")
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), describeGrace)
		defer cancel()
		_ = p.Stop(ctx) // it is killed if it does not end
	}()
	driver, err := p.Driver(sdk.KindCompute) // Describe is common to all kinds
	if err != nil {
		return d, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, describeGrace)
	defer cancel()
	d, err = driver.Describe(ctx)
	if err != nil {
		return d, 0, core.Errorf(core.CodeInvalid, "the driver does not answer Describe: %w", err)
	}
	if check != nil {
		err = check(ctx, driver, &d)
	}
	return d, p.State().Protocol, err
}
