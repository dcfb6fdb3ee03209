package backups

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/backupindex"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// writeDrivers adds the installed drivers to the configuration. It returns a warning for each one that it cannot copy.
func (w *Worker) writeDrivers(to *restic.Source) (warnings []string, err error) {
	if err := os.MkdirAll(filepath.Join(to.Dir, backupindex.DriversDir), 0o700); err != nil {
		return nil, err
	}
	to.Paths = append(to.Paths, backupindex.DriversDir)

	node := backupindex.Node{Architecture: runtime.GOARCH, Files: w.ConfigFiles, Drivers: w.Drivers()}
	for i := range node.Drivers {
		d := &node.Drivers[i]
		if d.Path == "" {
			continue
		}
		if err := copyDriver(d, filepath.Join(to.Dir, backupindex.DriverFile(d))); err != nil {
			d.Path, warnings = "", append(warnings, fmt.Sprintf("the %s driver %s is not saved: %v", d.Kind, d.Name, err))
		}
	}
	return warnings, durable.WriteJSON(filepath.Join(to.Dir, backupindex.NodeFile), node)
}

func copyDriver(d *core.Driver, to string) error {
	from, err := os.Open(d.Path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read

	hash := sha256.New()
	if _, err := durable.WriteFrom(to, io.TeeReader(from, hash), 0o700); err != nil {
		return err
	}
	if hex.EncodeToString(hash.Sum(nil)) != d.SHA256 {
		return errors.Join(fmt.Errorf("%s was replaced", d.Path), os.Remove(to))
	}
	return nil
}
