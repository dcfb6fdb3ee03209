package harness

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

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Replicated is three hosts for the service db: a ledger whose volume has copies, with a route on each node.
type Replicated struct {
	*Members
	T   *testing.T
	Ctx context.Context
	Dir string
	At  int // the node that gets the commands
}

// ReplicatedNode is the configuration of each node of Replicated.
const ReplicatedNode = `compute "process" "local" { allowed_users = ["nobody"] }
traffic "proxy" "local" {}
volumes { bandwidth = "10MiB" }
`

// SideBySide runs each test with a cluster of its own, all on one processor: they mostly wait for deadlines.
// Each change gets the options of each cluster before it starts.
func SideBySide(t *testing.T, tests map[string]func(*Replicated), changes ...func(*testing.T, *node.ClusterOptions)) {
	need.Root(t)
	need.Program(t, "rsync")
	need.Processor(t)
	bin := t.TempDir()
	FailOn(t, node.BuildPackage(t.Context(), Built.Repository, "./e2e/apps/ledger", bin+"/"))

	places := make(chan struct{}, len(tests))
	if soak.Race() { // with the race detector, even a cluster that waits is too dear for that
		places = make(chan struct{}, 2)
	}
	var group sync.WaitGroup
	for name, test := range tests {
		places <- struct{}{}
		group.Go(func() {
			defer func() { <-places }()
			t.Run(name, func(t *testing.T) {
				m, ctx := NewMembersBy(t, Built.Bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
					o.Member, o.NodeConfig = `node_grace = "30s"`, nil
					o.Config = ReplicatedNode
					for _, change := range changes {
						change(t, o)
					}
				})
				r := &Replicated{Members: m, T: t, Ctx: ctx, Dir: t.TempDir()}
				FailOn(t, os.CopyFS(r.Dir, os.DirFS(bin)))
				defer r.LogIfFailed()
				test(r)
			})
		})
	}
	group.Wait()
}

// LogIfFailed shows the status and the last records if the test has failed.
func (r *Replicated) LogIfFailed() {
	if r.T.Failed() {
		status, _ := r.Nodes[r.At].CLI(r.Ctx, "status")
		records, _ := r.Nodes[r.At].CLI(r.Ctx, "audit", "list", "-n", "25")
		r.T.Logf("%s\n%s", status, records)
	}
}

// Ledger declares a service. volume is added to its volume, and more to the service.
func (r *Replicated) Ledger(name string, port int, volume, more string) string {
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
`, name, filepath.Join(r.Dir, "ledger"), port, volume, more)
}

// File writes declarations to a file, and returns its path.
func (r *Replicated) File(text string) string {
	file := filepath.Join(r.Dir, "declared.hcl")
	FailOn(r.T, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// Deploy applies db, and returns what the client has printed.
func (r *Replicated) Deploy(volume string) string {
	r.T.Helper()
	return r.Must("apply", "-yes", r.File(r.Ledger("db", 8080, volume, "")))
}

// Must runs the client on the node At. The command must succeed.
func (r *Replicated) Must(args ...string) string {
	r.T.Helper()
	out, err := r.Nodes[r.At].CLI(r.Ctx, args...)
	if err != nil {
		r.T.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// Says waits until a command prints a text, whether it succeeds or not.
func (r *Replicated) Says(text string, args ...string) {
	r.T.Helper()
	FailOn(r.T, waittest.Poll(r.Ctx, Patience, "instar "+strings.Join(args, " ")+" says "+text, func() error {
		out, _ := r.Nodes[r.At].CLI(r.Ctx, args...)
		if strings.Contains(out, text) {
			return nil
		}
		_ = retry.Pause(r.Ctx, 500*time.Millisecond) // each attempt starts a process
		return fmt.Errorf("it says:\n%s", out)
	}))
}

// AwaitVolume waits until the volume meets a condition.
func (r *Replicated) AwaitVolume(what string, meets func(*core.VolumeView) bool) (v core.VolumeView) {
	r.T.Helper()
	FailOn(r.T, waittest.Poll(r.Ctx, Patience, what, func() (err error) {
		v, err = r.Nodes[r.At].API.Volume(r.Ctx, "db", "data")
		if err == nil && !meets(&v) {
			err = fmt.Errorf("it is %+v, after %+v", v, v.Move)
			_ = retry.Pause(r.Ctx, 200*time.Millisecond) // each attempt asks other nodes
		}
		return err
	}))
	return v
}

// AwaitCopies waits until all copies have the data of this moment. It returns the indexes of the volume's node, and
// of the first copy's.
func (r *Replicated) AwaitCopies() (home, holder int) {
	r.T.Helper()
	began := time.Now()
	v := r.AwaitVolume("all copies are current", func(v *core.VolumeView) bool {
		return v.Replication != nil && len(v.Copies) == v.Replication.Copies-1 &&
			!slices.ContainsFunc(v.Copies, func(c core.VolumeReplicaView) bool {
				return c.State != core.ReplicaCurrent || c.Age == 0 || c.Age.Std()+time.Second/2 > time.Since(began)
			})
	})
	return slices.Index(r.Names, v.Volume.Node), slices.Index(r.Names, v.Copies[0].Node)
}

// AwaitMoveFrom waits until the service serves on another node, and returns how it got there.
func (r *Replicated) AwaitMoveFrom(home int) *core.VolumeMove {
	r.T.Helper()
	return r.AwaitVolume("the service runs on another node", func(v *core.VolumeView) bool {
		return v.Volume.Node != r.Names[home] && !v.Move.IsResuming()
	}).Move
}

// Volumes returns a path below the volumes of a node.
func (r *Replicated) Volumes(i int, below string) string {
	return filepath.Join(r.Nodes[i].DataDir(), "volumes", below)
}

// Vanish cuts the power of a host.
func (r *Replicated) Vanish(i int) {
	FailOn(r.T, r.Hosts.Vanish(r.Ctx, i+1))
	waittest.Until(r.T, "instard has ended", func() bool { return !r.Nodes[i].Running() })
}

// Process returns the pid of the ledger on a host; 0: none runs.
func (r *Replicated) Process(i int) int {
	pids, err := r.Hosts.ProcessesOf(r.Ctx, i+1, "ledger")
	FailOn(r.T, err)
	return slices.Max(append(pids, 0))
}

// Receipt is a write that a ledger has acknowledged.
type Receipt struct {
	Line           string
	process        int
	Sent, Answered time.Time
}

// Clerks write through the route of every node, also of one that is cut off.
type Clerks struct {
	*Replicated
	Stop func()

	Mu       sync.Mutex
	Receipts []Receipt // in the order of their answers
}

// StartClerks writes through every node, and waits for the first receipt.
func (r *Replicated) StartClerks() *Clerks {
	ctx, cancel := context.WithCancel(r.Ctx)
	var group sync.WaitGroup
	c := &Clerks{Replicated: r, Stop: func() { cancel(); group.Wait() }}
	r.T.Cleanup(c.Stop)
	for _, address := range r.Addresses() {
		group.Go(func() { c.write(ctx, address) })
	}
	c.AwaitReceipt()
	return c
}

func (c *Clerks) write(ctx context.Context, address string) {
	client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: c.Dial}}
	defer client.CloseIdleConnections()
	for retry.Pause(ctx, 100*time.Millisecond) == nil {
		sent := time.Now()
		line := fmt.Sprint(address, "-", sent.UnixNano())
		response, err := client.Post("http://"+address, "text/plain", strings.NewReader(line))
		if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
			continue
		}
		process, _ := strconv.Atoi(response.Header.Get("Process"))
		c.Mu.Lock()
		c.Receipts = append(c.Receipts, Receipt{line, process, sent, time.Now()})
		c.Mu.Unlock()
	}
}

// AwaitReceipt waits until a write that begins from now on is acknowledged.
func (c *Clerks) AwaitReceipt() {
	c.T.Helper()
	began := time.Now()
	waittest.Until(c.T, "a write is acknowledged", func() bool {
		c.Mu.Lock()
		defer c.Mu.Unlock()
		return slices.ContainsFunc(c.Receipts, func(w Receipt) bool { return w.Sent.After(began) })
	})
}

// Judge ends the writes. Two instances must never have acknowledged side by side. The service must have every write
// up to the time kept, every write of its last instance, and no gap in between. It returns the lost ones.
func (c *Clerks) Judge(kept time.Time) (lost []Receipt) {
	c.T.Helper()
	c.AwaitReceipt()
	c.Stop()
	stored := string((&Writers{URL: "http://" + c.Addresses()[c.At], Dial: c.Dial}).Read(c.T))
	last := c.Receipts[len(c.Receipts)-1].process
	first := c.Receipts[slices.IndexFunc(c.Receipts, func(w Receipt) bool { return w.process == last })]
	for _, w := range c.Receipts {
		switch has := strings.Contains(stored, w.Line+"\n"); {
		case w.process != last && w.Answered.After(first.Answered):
			c.T.Fatalf("two instances have acknowledged writes: %+v, and then %+v", first, w)
		case !has && (w.process == last || w.Answered.Before(kept)):
			c.T.Fatalf("%+v is lost, but all writes until %s should be there", w, kept)
		case !has:
			lost = append(lost, w)
		case w.process != last && len(lost) > 0 && w.Sent.After(lost[0].Answered):
			c.T.Fatalf("a gap: %+v is lost, and %+v is not", lost[0], w)
		}
	}
	return lost
}

// AutomaticFailover has the attributes of a volume that fails over by itself.
const AutomaticFailover = "copies = 2\nfailover = \"auto\"\n"
