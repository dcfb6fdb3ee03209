package volumes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// onlyInstance returns the id of the instance that serves the shop.
func onlyInstance(c *harness.Cluster) (only string) {
	c.Helper()
	c.Await("one instance serves", func() bool {
		serving := c.Serving()
		for id := range serving {
			only = id
		}
		return len(serving) == 1
	})
	return only
}

// takeSnapshot takes a snapshot of the shop's volumes.
func takeSnapshot(c *harness.Cluster) (s core.VolumeSnapshot) {
	c.Helper()
	c.Must("volume", "snapshot", "shop")
	for _, other := range c.VolumeSnapshots() {
		if other.Created.After(s.Created) {
			s = other
		}
	}
	return s
}

// TestSnapshotFreezesAProcess: snapshots by hand and by a schedule keep the instance, and have every acknowledged
// write. With snapshot_by = "restart" the instance is replaced.
func TestSnapshotFreezesAProcess(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	c := harness.NewCluster(t)
	r := c.ApplyRedis("")
	r.More(c)
	instance, before := onlyInstance(c), r.Acked.Load()
	s := takeSnapshot(c)
	c.MustContain(c.Must("volume", "show", "shop/data"),
		"snapshots by freeze", "last snapshot "+s.Name, "the program was frozen for ")
	c.Must("snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", t.TempDir(), "-volumes")
	c.Await("the schedule has taken a snapshot by a freeze", func() bool {
		frozen := 0
		for _, s := range c.VolumeSnapshots() {
			if s.State == core.VolumeSaved && s.Frozen && s.Pause > 0 {
				frozen++
			}
		}
		return frozen == 2
	})
	r.More(c)
	close(r.Stop)
	r.Group.Wait()
	if made := c.Births.Counts(); len(made) != 1 || onlyInstance(c) != instance {
		t.Errorf("the instance was replaced for a snapshot: %v", made)
	}
	c.Must("volume", "restore", "shop", s.Name, "-yes")
	if missing := missing(t, r, before); missing > 0 || has(t, r, r.Acked.Load()) {
		t.Errorf("%d of %d writes before the snapshot are missing, or a later one is there", missing, before)
	}

	file := filepath.Join(c.Dir, "redis.hcl")
	text, err := os.ReadFile(file)
	harness.FailOn(t, err)
	text = bytes.Replace(text, []byte(`{ path = "data" }`), []byte("{\npath = \"data\"\nsnapshot_by = \"restart\"\n}"), 1)
	harness.FailOn(t, os.WriteFile(file, text, 0o600))
	c.Must("apply", "-yes", file)
	instance = onlyInstance(c)
	if s := takeSnapshot(c); s.Live || s.Frozen || onlyInstance(c) == instance {
		t.Errorf("the instance has stayed for %+v", s)
	}
	c.MustContain(c.Must("volume", "show", "shop/data"), "snapshots by restart", "no instance ran during the copy")
}

// freeze is a snapshot whose instance is frozen, while instard is stopped by SIGSTOP.
type freeze struct {
	cgroup string
	guard  int
}

func (f *freeze) isFrozen() bool {
	v1, _ := os.ReadFile(filepath.Join(f.cgroup, "freezer.state"))
	v2, _ := os.ReadFile(filepath.Join(f.cgroup, "cgroup.events"))
	return f.cgroup != "" && (string(v1) == "FROZEN\n" || bytes.Contains(v2, []byte("frozen 1")))
}

// stopInFreeze requests snapshots until it can stop instard during a freeze. A large file that seems to change makes
// the freeze long enough.
func stopInFreeze(c *harness.Cluster) (f freeze) {
	c.Helper()
	ballast := filepath.Join(c.Node.DataDir(), "volumes/shop/data/1/ballast")
	if _, err := os.Stat(ballast); err != nil {
		harness.FailOn(c.T, os.WriteFile(ballast, bytes.Repeat([]byte{1}, 128<<20), 0o600))
	}
	var lease string
	c.Await("instard is stopped during a freeze", func() bool {
		done := c.Start("volume", "snapshot", "shop")
		for {
			select {
			case <-done:
				return false
			case now := <-time.After(time.Millisecond):
				harness.FailOn(c.T, os.Chtimes(ballast, now, now))
			}
			leases, _ := filepath.Glob(filepath.Join(c.Node.DataDir(), "freezes", "*"))
			for _, lease = range leases {
				var held struct{ Cgroup string }
				data, _ := os.ReadFile(lease)
				_ = json.Unmarshal(data, &held) // it may be incomplete
				f.cgroup = held.Cgroup
			}
			if f.isFrozen() {
				signal(c, c.Node.Pid(), syscall.SIGSTOP)
				if f.isFrozen() {
					return true
				}
				signal(c, c.Node.Pid(), syscall.SIGCONT)
			}
		}
	})
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if line, _ := os.ReadFile(file); string(line) == "instar-guard\x00"+lease+"\x00" {
			f.guard, _ = strconv.Atoi(strings.Split(file, "/")[2])
		}
	}
	return f
}

func signal(c *harness.Cluster, pid int, sig syscall.Signal) {
	c.Helper()
	if pid <= 0 {
		c.Fatalf("no process for %s", sig)
	}
	harness.FailOn(c.T, syscall.Kill(pid, sig))
}

// TestNothingStaysFrozen takes snapshots of a database in a container under writes, and kills instard, the guard and
// the driver during the freeze. The container stays, and no request fails.
func TestNothingStaysFrozen(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewDockerCluster(t)
	importLedger(c)
	file := filepath.Join(c.Dir, "ledger.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
  artifact { source = "instar/ledger:1" }
  compute "docker" { command = [":8080", "/data/ledger"] }
  port "http" { number = 8080 }
  volume "data" { path = "/data" }
  health "http" {
    interval = "500ms"
    timeout  = "500ms"
    failures = 20
  }
  route "shop" { listen = %q }
  rollout { bake = "0s" }
}`, c.Listen), 0o600))
	c.Must("apply", "-yes", file)
	instance := onlyInstance(c.Cluster)
	w := &harness.Writers{URL: "http://" + c.Listen, Stop: make(chan struct{})}
	w.Group.Go(func() { w.Write("kept", true) })
	if s := takeSnapshot(c.Cluster); !s.Frozen || s.Pause == 0 {
		t.Fatalf("the container was not frozen: %+v", s)
	}
	resume := func() { signal(c.Cluster, c.Node.Pid(), syscall.SIGCONT) }
	for what, disturb := range map[string]func(*freeze){
		"instard was killed": func(f *freeze) {
			harness.FailOn(t, c.Node.Kill())
			c.Await("the guard thaws", func() bool { return !f.isFrozen() })
			harness.FailOn(t, c.Node.Start(t.Context()))
		},
		"instard hung": func(f *freeze) {
			c.Await("the guard thaws", func() bool { return !f.isFrozen() })
			resume()
		},
		"the guard was killed": func(f *freeze) {
			signal(c.Cluster, f.guard, syscall.SIGKILL)
			resume()
		},
		"instard, guard and driver were killed": func(f *freeze) {
			signal(c.Cluster, f.guard, syscall.SIGKILL)
			signal(c.Cluster, c.DriverPid("compute_docker_local"), syscall.SIGKILL)
			harness.FailOn(t, c.Node.Kill())
			harness.FailOn(t, c.Node.Start(t.Context()))
		},
	} {
		f := stopInFreeze(c.Cluster)
		disturb(&f)
		dataIsWhole(c.Cluster, what)
		before := w.Count()
		c.Await("writes continue after "+what, func() bool { return w.Count() > before+5 })
	}
	close(w.Stop)
	w.Group.Wait()
	w.Judge(t)
	if now := onlyInstance(c.Cluster); now != instance {
		t.Errorf("instance %s was replaced by %s", instance, now)
	}

	// On cgroup v1, not even SIGKILL ends a frozen container.
	f := stopInFreeze(c.Cluster)
	signal(c.Cluster, f.guard, syscall.SIGKILL)
	harness.FailOn(t, c.Node.Kill())
	out, err := exec.CommandContext(t.Context(), filepath.Join(harness.Built.Bin, "instard"), "teardown", "-yes",
		"-data-dir", c.Node.DataDir()).CombinedOutput()
	if _, left := os.Stat(f.cgroup); err != nil || left == nil {
		t.Errorf("the teardown has left the frozen container: %v\n%s", err, out)
	}
}
