package cluster

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// witness is the node without targets. It founds the cluster, so it is the first leader.
const witness = 0

func TestTwoMachinesAndAWitness(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"each is unplugged": survivesEachLoss,
		"a drill waits":     drillsBesideAWitness,
	}, func(_ *testing.T, o *node.ClusterOptions) {
		o.NodeConfig = func(i int) string {
			if i == witness+1 {
				return ""
			}
			return harness.ReplicatedNode
		}
	})
}

// awaitRealLeader waits until a machine that runs services leads.
func awaitRealLeader(r *harness.Replicated) int {
	r.T.Helper()
	leader, err := r.Leader(r.Ctx, r.Names[witness])
	harness.FailOn(r.T, err)
	return leader
}

func plugIn(r *harness.Replicated, i int) {
	r.T.Helper()
	harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
	harness.FailOn(r.T, r.Nodes[i].StartAgain(r.Ctx))
	harness.FailOn(r.T, r.AwaitVoters(r.Ctx, len(r.Nodes)))
}

func survivesEachLoss(r *harness.Replicated) {
	r.At = awaitRealLeader(r)
	r.Deploy(harness.AutomaticFailover)

	// After the first failover, the other machine has the volume.
	for range 2 {
		clerks := r.StartClerks()
		home, holder := r.AwaitCopies()
		r.At = holder
		kept := predictsLoss(r, home, "notice service db would fail over")
		r.Vanish(home)
		r.AwaitMoveFrom(home)
		r.T.Logf("without %s, %d writes are lost", r.Names[home], len(clerks.Judge(kept)))
		if leader := awaitRealLeader(r); leader != holder {
			r.T.Errorf("%s leads", r.Names[leader])
		}
		plugIn(r, home)
	}

	clerks := r.StartClerks()
	home, _ := r.AwaitCopies()
	wantSmallWitness(r)
	predicts(r, witness, "notice no service would notice")
	process := r.Process(home)
	r.Vanish(witness)
	r.Says("down", "node", "list")
	if lost := clerks.Judge(time.Now()); len(lost) > 0 || r.Process(home) != process {
		r.T.Errorf("without the witness, %d writes are lost; the process was %d, and is %d", len(lost), process,
			r.Process(home))
	}
}

// wantSmallWitness asks the kernel for the most memory that the witness has had, and searches its disk for the
// service's data and program.
func wantSmallWitness(r *harness.Replicated) {
	r.T.Helper()
	pids, err := r.Hosts.ProcessesOf(r.Ctx, witness+1, "instard")
	harness.FailOn(r.T, err)
	var kibibytes int
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		harness.FailOn(r.T, err)
		peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		harness.FailOn(r.T, err)
		kibibytes += peak
	}
	r.T.Logf("the witness has had %d MiB", kibibytes>>10)
	if mostMiB := 256; kibibytes == 0 || kibibytes>>10 > mostMiB { // the other half of 512 is for its system
		r.T.Errorf("the witness has had %d MiB", kibibytes>>10)
	}

	program, err := os.Stat(filepath.Join(r.Dir, "ledger"))
	harness.FailOn(r.T, err)
	dir := r.Nodes[witness].DataDir()
	harness.FailOn(r.T, filepath.Walk(dir, func(path string, file fs.FileInfo, err error) error {
		if err != nil || file.IsDir() {
			return nil //nolint:nilerr // the daemon removes files meanwhile
		}
		if file.Size() == program.Size() || strings.Contains(path, "/db/") {
			r.T.Errorf("the witness has %s", path)
		}
		return nil
	}))
}

func drillsBesideAWitness(r *harness.Replicated) {
	leader := awaitRealLeader(r)
	other := 3 - witness - leader
	r.At = other
	r.Deploy("copies = 2")
	r.AwaitCopies()
	r.Must("backup", "init", filepath.Join(r.Dir, "repository"), "-password-file", r.File("a long password"))
	r.Must("backup", "create")

	// The other machine misses a record, so only the witness can win the election.
	harness.FailOn(r.T, r.Nodes[other].Kill())
	r.At = witness
	r.Must("checkpoint", "create", "missed")
	r.Vanish(leader)
	harness.FailOn(r.T, r.Nodes[other].StartAgain(r.Ctx))
	if elected, err := r.Leader(r.Ctx); err != nil || elected != witness {
		r.T.Fatalf("node %d leads: %v", elected, err)
	}

	api := r.Nodes[witness].API
	job, err := api.DrillBackup(r.Ctx, client.Write{}, core.BackupDrillRequest{})
	harness.FailOn(r.T, err)
	waittest.Until(r.T, "the drill waits", func() bool {
		view, _ := api.BackupJob(r.Ctx, job.Name) // it is asked again
		return strings.Contains(view.Progress, "is a witness")
	})
	if out := r.Must("backup", "drill", "-job", job.Name); !strings.Contains(out, "db: ") {
		r.T.Errorf("the drill says: %s", out)
	}
	if now := awaitRealLeader(r); now != other {
		r.T.Errorf("%s leads", r.Names[now])
	}
	wantSmallWitness(r)
}
