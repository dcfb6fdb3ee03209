package installed

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// Machine says where the node of this machine keeps its drivers.
type Machine struct {
	DataDir string
	Dir     string   // where drivers are installed; empty: PluginDirs[0], or DataDir/plugins
	Plugins []string // the plugin directories of the configuration
	Address string   // of the node's API, for messages
	Targets []Block  // of the configuration; nil: those of the last start of instard

	Pins []nodesettings.Pin // of the configuration, if there are Targets
}

// checkUnpinned refuses a driver whose installation would have no effect.
func (m Machine) checkUnpinned(kind core.DriverKind, name string) error {
	pins := m.Pins
	kept, _ := nodesettings.In(m.DataDir).Kept() // an earlier release has none
	if m.Targets == nil && len(kept) > 0 {
		pins = kept[0].Pins
	}

	if pin := nodesettings.FindPin(pins, kind, name); pin != nil {
		return core.Errorf(core.CodeConflict, "%s pins the %s driver %s, so no other binary runs", pin.Place, kind, name).
			WithHint("change the pin with `instar cluster configure DIR -driver FILE`")
	}
	return nil
}

// check returns an error if the data directory does not exist.
func (m Machine) check() error {
	info, err := os.Stat(m.DataDir)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is not a directory", m.DataDir)
	}
	if err != nil {
		return core.Errorf(core.CodeInvalid, "data directory: %w", err).
			WithHint(
				"give the same -config FILE or -data-dir DIR as to instard; instard creates the directory at its first start")
	}
	return nil
}

func (m Machine) lock() *lockfile.File { return lockfile.Open(filepath.Join(m.DataDir, lockfile.Name)) }

// dir is where drivers are installed.
func (m Machine) dir() (string, error) {
	dir := m.Dir
	if dir == "" && len(m.Plugins) > 0 {
		dir = m.Plugins[0]
	}
	if dir == "" {
		dir = filepath.Join(m.DataDir, lockfile.PluginDir)
	}
	return filepath.Abs(dir)
}

// dirs are the directories that are searched for drivers, except that of instard itself.
func (m Machine) dirs() []string {
	dirs := append([]string{}, m.Plugins...)
	if m.Dir != "" {
		dirs = append([]string{m.Dir}, dirs...)
	}
	return append(dirs, filepath.Join(m.DataDir, lockfile.PluginDir))
}

// searched reports whether instard searches the directory.
func (m Machine) searched(dir string) bool {
	for _, d := range append([]string{filepath.Join(m.DataDir, lockfile.PluginDir)}, m.Plugins...) {
		a, errA := os.Stat(d)
		b, errB := os.Stat(dir)
		if errA == nil && errB == nil && os.SameFile(a, b) {
			return true
		}
	}
	return false
}

// nodeRecord is the file in which instard records its name and targets.
type nodeRecord struct {
	Format  int     `json:"format"`
	Node    string  `json:"node"`
	Targets []Block `json:"targets"`
}

// recorded reads the targets of the last start of instard. Their processes run also while instard does not.
func (m Machine) recorded() (nodeRecord, error) {
	path := filepath.Join(m.DataDir, "node.json")
	var r nodeRecord
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil // it has never run
	}
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err == nil && r.Format != core.Format {
		err = fmt.Errorf("format %d, this instar reads format %d", r.Format, core.Format)
	}
	if err != nil {
		return r, core.Errorf(core.CodeCorrupt, "%s: %w", path, err)
	}
	return r, nil
}
