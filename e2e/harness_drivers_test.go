package e2e

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// driversOf returns the process ids of the drivers of a data directory, by the directory names of their targets. A
// target is missing between the end of its driver and the next launch.
func driversOf(t *testing.T, dataDir string) map[string]int {
	t.Helper()
	root := filepath.Join(dataDir, "drivers", "targets")
	targets, err := os.ReadDir(root)
	failOn(t, err)
	pids := map[string]int{}
	for _, target := range targets {
		var record struct{ Current struct{ PID int } }
		err := durable.ReadJSON(filepath.Join(root, target.Name(), "process.json"), &record)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		failOn(t, err)
		if record.Current.PID <= 0 { // a signal to it would reach the test itself
			t.Fatalf("the driver of %s has the process id %d", target.Name(), record.Current.PID)
		}
		pids[target.Name()] = record.Current.PID
	}
	return pids
}

// awaitDriver waits until a target has a driver that is not among the ended ones, and returns its process id.
func awaitDriver(t *testing.T, dataDir, target string, ended ...int) (pid int) {
	t.Helper()
	(&cluster{T: t}).await("a driver of "+target+" runs", func() (runs bool) {
		pid, runs = driversOf(t, dataDir)[target]
		return runs && !slices.Contains(ended, pid)
	})
	return pid
}

// drivers is driversOf for the cluster's node, which must have a driver.
func (c *cluster) drivers() map[string]int {
	c.Helper()
	pids := driversOf(c.T, c.node.DataDir())
	if len(pids) == 0 {
		c.Fatal("the node has no drivers")
	}
	return pids
}

// driverPid is awaitDriver for the cluster's node.
func (c *cluster) driverPid(target string, ended ...int) int {
	c.Helper()
	return awaitDriver(c.T, c.node.DataDir(), target, ended...)
}
