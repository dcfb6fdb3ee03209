package daemon_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/node/teardown"
	"github.com/instarhq/instar/e2e/soak"
)

// loads returns the latest measurements of an API by instance.
func loads(t *testing.T, api *client.Client) (byInstance map[string]core.InstanceLoad, missing map[string]string) {
	t.Helper()
	load, err := api.Load(t.Context(), "hello")
	if err != nil {
		t.Fatal(err)
	}
	byInstance = map[string]core.InstanceLoad{}
	for _, i := range load.Instances {
		byInstance[i.Instance] = i
	}
	return byInstance, load.Missing
}

// Instances of the process driver behind the proxy are measured, and the measurements survive a restart of the daemon.
func TestMeasuresItsInstances(t *testing.T) {
	soak.Slow(t)
	d := newDir(t)
	first := d.start(nil)
	address := d.deploy()
	d.await("both instances have figures of everything", func() bool {
		get(t, "http://"+address)
		found, _ := loads(t, d.api())
		whole := 0
		for _, i := range found {
			if i.CPU != nil && i.Memory != nil && *i.Memory > 0 && i.Requests != nil && *i.Requests > 0 &&
				i.Errors != nil && i.Latency != nil {
				whole++
			}
		}
		return whole == 2
	})
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(d.path, "measurements")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	d.start(nil)
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file would be read again: %v", err)
	}
}

// Every member returns the measurements of all. If one is missing, the answer names it.
func TestMeasurementsOfACluster(t *testing.T) {
	soak.Slow(t)
	var all []*member
	for i, name := range []string{"n1", "n2", "n3"} {
		m := newMember(t, name)
		m.change = func(c *daemon.Config) {
			c.PluginDirs = []string{bin}
			for _, target := range daemon.DevTargets() {
				if i == 0 || target.Kind == core.DriverCompute { // they share a machine, so only one of them can listen
					c.Targets = append(c.Targets, target)
				}
			}
		}
		t.Cleanup(func() {
			m.stop()
			if _, err := teardown.Run(context.Background(), m.path, hclog.NewNullLogger()); err != nil &&
				!errors.Is(err, os.ErrNotExist) {
				t.Errorf("teardown of %s: %v", name, err)
			}
		})
		m.run()
		all = append(all, m)
		if i == 0 {
			if _, err := m.api().ClusterInit(t.Context(), client.Write{}, "test"); err != nil {
				t.Fatal(err)
			}
			m.ready()
			continue
		}
		m.join(all[0].token(core.JoinTokenRequest{Role: core.RoleVoter, Node: name}))
	}
	awaitVoters(all[0], 3)
	d := &dir{T: t, path: all[0].path}
	address := d.deploy()
	d.cli("service", "scale", "hello", "3", "-wait")
	measured := func(m *member) (nodes, requested int) {
		get(t, "http://"+address)
		found, _ := loads(t, m.api())
		for _, i := range found {
			if i.CPU != nil {
				nodes++
			}
			if i.Requests != nil {
				requested++
			}
		}
		return nodes, requested
	}
	for _, m := range all {
		d.await(m.name+" knows what instances of all nodes use, and what the first one sends them", func() bool {
			nodes, requested := measured(m)
			return nodes == 3 && requested == 3
		})
	}
	all[2].stop()
	for _, m := range all[:2] {
		d.await(m.name+"reports that n3 is missing, and has the others", func() bool {
			nodes, _ := measured(m)
			_, missing := loads(t, m.api())
			return missing["n3"] != "" && len(missing) == 1 && nodes >= 2
		})
	}
}
