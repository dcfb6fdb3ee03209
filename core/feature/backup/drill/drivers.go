package drill

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// Drivers are those that the machine of a drill has accepted. A drill runs no driver of a backup.
type Drivers []core.Driver

// Of returns the compute driver of a service; zero: the machine does not have it.
func (all Drivers) Of(s *core.Spec) *core.Driver {
	for i := range all {
		if d := &all[i]; d.Kind == core.DriverCompute && d.Name == s.Compute.Driver {
			return d
		}
	}
	return &core.Driver{}
}

// CanRun reports whether a driver declares that it works in a sandbox.
func CanRun(d *core.Driver) bool {
	return d.Kind == core.DriverCompute && d.Can(string(sdk.CapSandbox))
}

// PluginDir returns the directory of the sandbox with the drivers that are not beside instard.
func (o *Order) PluginDir() string { return filepath.Join(o.Dir, "plugins") }

// copyDrivers fills PluginDir, because the sandbox does not see the data directory. A driver whose file was replaced or
// removed counts as missing.
func (o *Order) copyDrivers(accepted Drivers) error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.Mkdir(o.PluginDir(), 0o755); err != nil {
		return err
	}

	for _, d := range accepted {
		var err error
		if CanRun(&d) && filepath.Dir(d.Path) != filepath.Dir(own) {
			err = copyAccepted(&d, filepath.Join(o.PluginDir(), filepath.Base(d.Path)))
		}
		switch {
		case err == nil:
			o.Drivers = append(o.Drivers, d)
		case !errors.Is(err, os.ErrNotExist):
			return fmt.Errorf("copy the driver %s: %w", d.Name, err)
		}
	}
	return nil
}

func copyAccepted(d *core.Driver, path string) error {
	from, err := os.Open(d.Path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	to, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}

	hash := sha256.New()
	_, err = io.Copy(io.MultiWriter(to, hash), from)
	if err := errors.Join(err, to.Close()); err != nil || hex.EncodeToString(hash.Sum(nil)) == d.SHA256 {
		return err
	}

	if err := os.Remove(path); err != nil {
		return err
	}
	return os.ErrNotExist
}
