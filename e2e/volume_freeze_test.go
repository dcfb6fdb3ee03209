package e2e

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
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// onlyInstance returns the id of the instance that serves the shop.
func (c *cluster) onlyInstance() (only string) {
	c.Helper()
	c.await("one instance serves", func() bool {
		serving := c.serving()
		for id := range serving {
			only = id
		}
		return len(serving) == 1
	})
	return only
}

// takeSnapshot takes a snapshot of the shop's volumes.
func (c *cluster) takeSnapshot() (s core.VolumeSnapshot) {
	c.Helper()
	c.must("volume", "snapshot", "shop")
	for _, other := range c.volumeSnapshots() {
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
	c := newCluster(t)
	r := c.applyRedis("")
	r.more(c)
	instance, before := c.onlyInstance(), r.acked.Load()
	s := c.takeSnapshot()
	c.mustContain(c.must("volume", "show", "shop/data"),
		"snapshots by freeze", "last snapshot "+s.Name, "the program was frozen for ")
	c.must("snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", t.TempDir(), "-volumes")
	c.await("the schedule has taken a snapshot by a freeze", func() bool {
		frozen := 0
		for _, s := range c.volumeSnapshots() {
			if s.State == core.VolumeSaved && s.Frozen && s.Pause > 0 {
				frozen++
			}
		}
		return frozen == 2
	})
	r.more(c)
	close(r.stop)
	r.group.Wait()
	if made := c.births.counts(); len(made) != 1 || c.onlyInstance() != instance {
		t.Errorf("the instance was replaced for a snapshot: %v", made)
	}
	c.must("volume", "restore", "shop", s.Name, "-yes")
	if missing := r.missing(t, before); missing > 0 || r.has(t, r.acked.Load()) {
		t.Errorf("%d of %d writes before the snapshot are missing, or a later one is there", missing, before)
	}

	file := filepath.Join(c.dir, "redis.hcl")
	text, err := os.ReadFile(file)
	failOn(t, err)
	text = bytes.Replace(text, []byte(`{ path = "data" }`), []byte("{\npath = \"data\"\nsnapshot_by = \"restart\"\n}"), 1)
	failOn(t, os.WriteFile(file, text, 0o600))
	c.must("apply", "-yes", file)
	instance = c.onlyInstance()
	if s := c.takeSnapshot(); s.Live || s.Frozen || c.onlyInstance() == instance {
		t.Errorf("the instance has stayed for %+v", s)
	}
	c.mustContain(c.must("volume", "show", "shop/data"), "snapshots by restart", "no instance ran during the copy")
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
func (c *cluster) stopInFreeze() (f freeze) {
	c.Helper()
	ballast := filepath.Join(c.node.DataDir(), "volumes/shop/data/1/ballast")
	if _, err := os.Stat(ballast); err != nil {
		failOn(c.T, os.WriteFile(ballast, bytes.Repeat([]byte{1}, 128<<20), 0o600))
	}
	var lease string
	c.await("instard is stopped during a freeze", func() bool {
		done := c.start("volume", "snapshot", "shop")
		for {
			select {
			case <-done:
				return false
			case now := <-time.After(time.Millisecond):
				failOn(c.T, os.Chtimes(ballast, now, now))
			}
			leases, _ := filepath.Glob(filepath.Join(c.node.DataDir(), "freezes", "*"))
			for _, lease = range leases {
				var held struct{ Cgroup string }
				data, _ := os.ReadFile(lease)
				_ = json.Unmarshal(data, &held) // it may be incomplete
				f.cgroup = held.Cgroup
			}
			if f.isFrozen() {
				c.signal(c.node.Pid(), syscall.SIGSTOP)
				if f.isFrozen() {
					return true
				}
				c.signal(c.node.Pid(), syscall.SIGCONT)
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

func (c *cluster) signal(pid int, sig syscall.Signal) {
	c.Helper()
	if pid <= 0 {
		c.Fatalf("no process for %s", sig)
	}
	failOn(c.T, syscall.Kill(pid, sig))
}

// TestNothingStaysFrozen takes snapshots of a database in a container under writes, and kills instard, the guard and
// the driver during the freeze. The container stays, and no request fails.
func TestNothingStaysFrozen(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newDockerCluster(t)
	c.importLedger()
	file := filepath.Join(c.dir, "ledger.hcl")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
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
}`, c.listen), 0o600))
	c.must("apply", "-yes", file)
	instance := c.onlyInstance()
	w := &writers{url: "http://" + c.listen, stop: make(chan struct{})}
	w.group.Go(func() { w.write("kept", true) })
	if s := c.takeSnapshot(); !s.Frozen || s.Pause == 0 {
		t.Fatalf("the container was not frozen: %+v", s)
	}
	resume := func() { c.signal(c.node.Pid(), syscall.SIGCONT) }
	for what, disturb := range map[string]func(*freeze){
		"instard was killed": func(f *freeze) {
			failOn(t, c.node.Kill())
			c.await("the guard thaws", func() bool { return !f.isFrozen() })
			failOn(t, c.node.Start(t.Context()))
		},
		"instard hung": func(f *freeze) {
			c.await("the guard thaws", func() bool { return !f.isFrozen() })
			resume()
		},
		"the guard was killed": func(f *freeze) {
			c.signal(f.guard, syscall.SIGKILL)
			resume()
		},
		"instard, guard and driver were killed": func(f *freeze) {
			c.signal(f.guard, syscall.SIGKILL)
			c.signal(c.driverPid("compute_docker_local"), syscall.SIGKILL)
			failOn(t, c.node.Kill())
			failOn(t, c.node.Start(t.Context()))
		},
	} {
		f := c.stopInFreeze()
		disturb(&f)
		c.dataIsWhole(what)
		before := w.count()
		c.await("writes continue after "+what, func() bool { return w.count() > before+5 })
	}
	close(w.stop)
	w.group.Wait()
	w.judge(t)
	if now := c.onlyInstance(); now != instance {
		t.Errorf("instance %s was replaced by %s", instance, now)
	}

	// On cgroup v1, not even SIGKILL ends a frozen container.
	f := c.stopInFreeze()
	c.signal(f.guard, syscall.SIGKILL)
	failOn(t, c.node.Kill())
	out, err := exec.CommandContext(t.Context(), filepath.Join(built.bin, "instard"), "teardown", "-yes",
		"-data-dir", c.node.DataDir()).CombinedOutput()
	if _, left := os.Stat(f.cgroup); err != nil || left == nil {
		t.Errorf("the teardown has left the frozen container: %v\n%s", err, out)
	}
}
