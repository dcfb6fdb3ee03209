package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
)

// displacedPath returns the file that has the time up to which a service has lost lines to the limits of the archive.
// It has the name of a position, so that it expires like one. No instance has that id.
func (a *Archive) displacedPath(service string) string { return a.positionPath(service, "displaced") }

// displaceOldest removes the oldest file of a service before it has expired.
func (a *Archive) displaceOldest(u *usage) (freed int64, err error) {
	until, path := u.segments[0].modified, a.displacedPath(u.service)
	freed, err = u.removeOldest()
	if err != nil || a.cfg.Disabled {
		return freed, err
	}

	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return freed, err
	}
	return freed, os.Chtimes(path, time.Time{}, until)
}

// checkComplete returns why the files may lack lines of a search.
func (a *Archive) checkComplete(search *core.LogSearch) error {
	if err := core.CheckName("service", search.Service); err != nil {
		return err
	}
	if _, err := os.ReadDir(filepath.Join(a.cfg.Dir, search.Service)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if info, err := os.Stat(a.displacedPath(search.Service)); err == nil && info.ModTime().After(search.Since) {
		return fmt.Errorf("it has removed lines from before %s, to keep the output within its limits",
			info.ModTime().UTC().Format(time.RFC3339))
	}
	return nil
}

// droppedEntry names the gap that ends at a line of an instance.
func (a *Archive) droppedEntry(instance string, end time.Time) core.LogEntry {
	return core.LogEntry{Node: a.cfg.Node, Missing: fmt.Sprintf(
		"before %s, %s wrote more than its driver keeps", end.UTC().Format(time.RFC3339), instance)}
}
