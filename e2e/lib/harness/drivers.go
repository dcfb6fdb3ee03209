package harness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// driversOf returns the process ids of the drivers of a data directory, by the directory names of their targets. A
// target is missing between the end of its driver and the next launch.
func driversOf(t *testing.T, dataDir string) map[string]int {
	t.Helper()
	root := filepath.Join(dataDir, "drivers", "targets")
	targets, err := os.ReadDir(root)
	FailOn(t, err)
	pids := map[string]int{}
	for _, target := range targets {
		var record struct{ Current struct{ PID int } }
		err := durable.ReadJSON(filepath.Join(root, target.Name(), "process.json"), &record)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		FailOn(t, err)
		if record.Current.PID <= 0 { // a signal to it would reach the test itself
			t.Fatalf("the driver of %s has the process id %d", target.Name(), record.Current.PID)
		}
		pids[target.Name()] = record.Current.PID
	}
	return pids
}

// AwaitDriver waits until a target has a driver that is not among the ended ones, and returns its process id.
func AwaitDriver(t *testing.T, dataDir, target string, ended ...int) (pid int) {
	t.Helper()
	(&Cluster{T: t}).Await("a driver of "+target+" runs", func() (runs bool) {
		pid, runs = driversOf(t, dataDir)[target]
		return runs && !slices.Contains(ended, pid)
	})
	return pid
}

// Drivers is driversOf for the cluster's node, which must have a driver.
func (c *Cluster) Drivers() map[string]int {
	c.Helper()
	pids := driversOf(c.T, c.Node.DataDir())
	if len(pids) == 0 {
		c.Fatal("the node has no drivers")
	}
	return pids
}

// DriverPid is AwaitDriver for the cluster's node.
func (c *Cluster) DriverPid(target string, ended ...int) int {
	c.Helper()
	return AwaitDriver(c.T, c.Node.DataDir(), target, ended...)
}

// KillDriver kills the process of a compute driver, and waits until another one runs and is healthy.
func (c *Cluster) KillDriver(name string) {
	c.Helper()
	process := "compute_" + name + "_local"
	first := c.DriverPid(process)
	FailOn(c.T, syscall.Kill(first, syscall.SIGKILL))
	c.DriverPid(process, first)
	c.Await("the driver is healthy", func() bool {
		_, out := c.Instar("driver", "show", name)
		return strings.Contains(out, "healthy") && !strings.Contains(out, "unhealthy")
	})
}

// Running returns the desired instances of a service by id, with their node and fingerprint.
func (c *Cluster) Running(service string) map[string]string {
	c.Helper()
	page, err := c.Node.API.Instances(c.Context(), client.List{Service: service, Limit: 1000})
	FailOn(c.T, err)
	found := map[string]string{}
	for _, v := range page.Items {
		if v.Instance.Desired == core.DesiredRun && v.Status != nil && v.Status.Healthy {
			found[v.Instance.ID] = fmt.Sprint(v.Status.Addresses, v.Status.Fingerprint)
		}
	}
	return found
}

// Unchanged checks that the same instances run. The driver must have found them again.
func (c *Cluster) Unchanged(service string, before map[string]string) {
	c.Helper()
	if len(before) == 0 {
		c.Fatalf("%s had no instances", service)
	}
	c.Await(service+" has the instances that it had", func() bool {
		now := c.Running(service)
		if len(now) != len(before) {
			return false
		}
		for id, facts := range before {
			if now[id] != facts {
				return false
			}
		}
		return true
	})
}
