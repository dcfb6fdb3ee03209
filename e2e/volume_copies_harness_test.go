package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// replicated is three hosts for the service db: a ledger whose volume has copies, with a route on each node.
type replicated struct {
	*members
	t   *testing.T
	ctx context.Context
	dir string
	at  int // the node that gets the commands
}

const replicatedNode = `compute "process" "local" { allowed_users = ["nobody"] }
traffic "proxy" "local" {}
volumes { bandwidth = "10MiB" }
`

// sideBySide runs each test with a cluster of its own, all on one processor: they mostly wait for deadlines.
func sideBySide(t *testing.T, tests map[string]func(*replicated)) {
	need.Root(t)
	need.Program(t, "rsync")
	need.Processor(t)
	bin := t.TempDir()
	failOn(t, node.BuildPackage(t.Context(), built.repository, "./e2e/ledger", bin+"/"))
	var group sync.WaitGroup
	for name, test := range tests {
		group.Go(func() {
			t.Run(name, func(t *testing.T) {
				m, ctx := newMembersBy(t, built.bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
					o.Member, o.NodeConfig = `node_grace = "30s"`, nil
					o.Config = replicatedNode
				})
				r := &replicated{members: m, t: t, ctx: ctx, dir: t.TempDir()}
				failOn(t, os.CopyFS(r.dir, os.DirFS(bin)))
				defer r.logIfFailed()
				test(r)
			})
		})
	}
	group.Wait()
}

func (r *replicated) logIfFailed() {
	if r.t.Failed() {
		status, _ := r.Nodes[r.at].CLI(r.ctx, "status")
		records, _ := r.Nodes[r.at].CLI(r.ctx, "audit", "list", "-n", "25")
		r.t.Logf("%s\n%s", status, records)
	}
}

// ledger declares a service. volume is added to its volume, and more to the service.
func (r *replicated) ledger(name string, port int, volume, more string) string {
	return fmt.Sprintf(`service %[1]q {
  artifact { source = %[2]q }
  compute "process" {
    command = ["./ledger", "127.0.0.1:${port.http}", "data/%[1]s"]
    user    = "nobody"
  }
  port "http" {}
  health "tcp" {
    interval    = "500ms"
    healthy_for = "100ms"
    failures    = 100
  }
  route %[1]q { listen = "0.0.0.0:%[3]d" }
  volume "data" {
    path = "data"
    %[4]s
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %[5]s
}
`, name, filepath.Join(r.dir, "ledger"), port, volume, more)
}

func (r *replicated) file(text string) string {
	file := filepath.Join(r.dir, "declared.hcl")
	failOn(r.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// deploy applies db, and returns what the client has printed.
func (r *replicated) deploy(volume string) string {
	r.t.Helper()
	return r.must("apply", "-yes", r.file(r.ledger("db", 8080, volume, "")))
}

func (r *replicated) must(args ...string) string {
	r.t.Helper()
	out, err := r.Nodes[r.at].CLI(r.ctx, args...)
	if err != nil {
		r.t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// says waits until a command prints a text, whether it succeeds or not.
func (r *replicated) says(text string, args ...string) {
	r.t.Helper()
	failOn(r.t, waittest.Poll(r.ctx, patience, "instar "+strings.Join(args, " ")+" says "+text, func() error {
		out, _ := r.Nodes[r.at].CLI(r.ctx, args...)
		if strings.Contains(out, text) {
			return nil
		}
		_ = retry.Pause(r.ctx, 500*time.Millisecond) // each attempt starts a process
		return fmt.Errorf("it says:\n%s", out)
	}))
}

// awaitVolume waits until the volume meets a condition.
func (r *replicated) awaitVolume(what string, meets func(*core.VolumeView) bool) (v core.VolumeView) {
	r.t.Helper()
	failOn(r.t, waittest.Poll(r.ctx, patience, what, func() (err error) {
		v, err = r.Nodes[r.at].API.Volume(r.ctx, "db", "data")
		if err == nil && !meets(&v) {
			err = fmt.Errorf("it is %+v, after %+v", v, v.Move)
			_ = retry.Pause(r.ctx, 200*time.Millisecond) // each attempt asks other nodes
		}
		return err
	}))
	return v
}

// awaitCopies waits until all copies have the data of this moment. It returns the indexes of the volume's node, and
// of the first copy's.
func (r *replicated) awaitCopies() (home, holder int) {
	r.t.Helper()
	began := time.Now()
	v := r.awaitVolume("all copies are current", func(v *core.VolumeView) bool {
		return v.Replication != nil && len(v.Copies) == v.Replication.Copies-1 &&
			!slices.ContainsFunc(v.Copies, func(c core.VolumeReplicaView) bool {
				return c.State != core.ReplicaCurrent || c.Age == 0 || c.Age.Std()+time.Second/2 > time.Since(began)
			})
	})
	return slices.Index(r.Names, v.Volume.Node), slices.Index(r.Names, v.Copies[0].Node)
}

// awaitMoveFrom waits until the service serves on another node, and returns how it got there.
func (r *replicated) awaitMoveFrom(home int) *core.VolumeMove {
	r.t.Helper()
	return r.awaitVolume("the service runs on another node", func(v *core.VolumeView) bool {
		return v.Volume.Node != r.Names[home] && !v.Move.IsResuming()
	}).Move
}

// volumes returns a path below the volumes of a node.
func (r *replicated) volumes(i int, below string) string {
	return filepath.Join(r.Nodes[i].DataDir(), "volumes", below)
}

// mountEverywhere gives each node a new file system for its volumes.
func (r *replicated) mountEverywhere(system string) {
	need.Program(r.t, "mkfs."+system)
	for i, name := range r.Names {
		image, at := filepath.Join(r.dir, name+".img"), r.volumes(i, "")
		failOn(r.t, os.MkdirAll(at, 0o711))
		execute(r.t, "truncate", "-s", "512M", image)
		execute(r.t, "mkfs."+system, "-q", image)
		execute(r.t, "mount", "-o", "loop", image, at)
		r.t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
	}
}

// vanish cuts the power of a host.
func (r *replicated) vanish(i int) {
	failOn(r.t, r.hosts.Vanish(r.ctx, i+1))
	waittest.Until(r.t, "instard has ended", func() bool { return !r.Nodes[i].Running() })
}

// process returns the pid of the ledger on a host; 0: none runs.
func (r *replicated) process(i int) int {
	pids, err := r.hosts.ProcessesOf(r.ctx, i+1, "ledger")
	failOn(r.t, err)
	return slices.Max(append(pids, 0))
}

// receipt is a write that a ledger has acknowledged.
type receipt struct {
	line           string
	process        int
	sent, answered time.Time
}

// clerks write through the route of every node, also of one that is cut off.
type clerks struct {
	*replicated
	stop func()

	mu       sync.Mutex
	receipts []receipt // in the order of their answers
}

func (r *replicated) startClerks() *clerks {
	ctx, cancel := context.WithCancel(r.ctx)
	var group sync.WaitGroup
	c := &clerks{replicated: r, stop: func() { cancel(); group.Wait() }}
	r.t.Cleanup(c.stop)
	for _, address := range r.addresses() {
		group.Go(func() { c.write(ctx, address) })
	}
	c.awaitReceipt()
	return c
}

func (c *clerks) write(ctx context.Context, address string) {
	client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: c.dial}}
	defer client.CloseIdleConnections()
	for retry.Pause(ctx, 100*time.Millisecond) == nil {
		sent := time.Now()
		line := fmt.Sprint(address, "-", sent.UnixNano())
		response, err := client.Post("http://"+address, "text/plain", strings.NewReader(line))
		if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
			continue
		}
		process, _ := strconv.Atoi(response.Header.Get("Process"))
		c.mu.Lock()
		c.receipts = append(c.receipts, receipt{line, process, sent, time.Now()})
		c.mu.Unlock()
	}
}

// awaitReceipt waits until a write that begins from now on is acknowledged.
func (c *clerks) awaitReceipt() {
	c.t.Helper()
	began := time.Now()
	waittest.Until(c.t, "a write is acknowledged", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return slices.ContainsFunc(c.receipts, func(w receipt) bool { return w.sent.After(began) })
	})
}

// judge ends the writes. Two instances must never have acknowledged side by side. The service must have every write
// up to the time kept, every write of its last instance, and no gap in between. It returns the lost ones.
func (c *clerks) judge(kept time.Time) (lost []receipt) {
	c.t.Helper()
	c.awaitReceipt()
	c.stop()
	stored := string((&writers{url: "http://" + c.addresses()[c.at], dial: c.dial}).read(c.t))
	last := c.receipts[len(c.receipts)-1].process
	first := c.receipts[slices.IndexFunc(c.receipts, func(w receipt) bool { return w.process == last })]
	for _, w := range c.receipts {
		switch has := strings.Contains(stored, w.line+"\n"); {
		case w.process != last && w.answered.After(first.answered):
			c.t.Fatalf("two instances have acknowledged writes: %+v, and then %+v", first, w)
		case !has && (w.process == last || w.answered.Before(kept)):
			c.t.Fatalf("%+v is lost, but all writes until %s should be there", w, kept)
		case !has:
			lost = append(lost, w)
		case w.process != last && len(lost) > 0 && w.sent.After(lost[0].answered):
			c.t.Fatalf("a gap: %+v is lost, and %+v is not", lost[0], w)
		}
	}
	return lost
}

// awaitAbandoned waits until a node that has returned has ended its instance, and has the lost writes in a snapshot.
// It returns the name of that.
func (r *replicated) awaitAbandoned(former int, move *core.VolumeMove, lost []receipt) string {
	r.t.Helper()
	name := strings.ToLower(move.Ended.Format("20060102T150405Z"))
	waittest.Until(r.t, "the old data is a snapshot", func() bool {
		s, err := r.Nodes[r.at].API.VolumeSnapshot(r.ctx, "db", name)
		return err == nil && s.State == core.VolumeSaved && s.Abandoned
	})
	data, err := os.ReadFile(r.volumes(former, ".snapshots/db/"+name+"/data/db"))
	failOn(r.t, err)
	if slices.ContainsFunc(lost, func(w receipt) bool { return !strings.Contains(string(data), w.line+"\n") }) {
		r.t.Errorf("snapshot %s lacks some of the %d lost writes", name, len(lost))
	}
	if r.process(former) != 0 {
		r.t.Errorf("an instance still runs on %s", r.Names[former])
	}
	return name
}
