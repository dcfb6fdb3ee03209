package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The clock of the leader jumps by a day and by years in both directions during a rollout. The bake has its normal
// length, no request fails, no instance is created twice, and the times in the store stay right. Then a machine with a
// wrong clock joins.
func TestClocksJumpUnderLoad(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	bin, clocks := filepath.Join(t.TempDir(), "bin"), clock.New(t.TempDir())
	if err := clock.Build(t.Context(), harness.Built.Repository,
		node.Variant{Bin: harness.Built.Bin, Out: bin, Race: soak.Race()}); err != nil {
		t.Fatal(err)
	}
	tr := harness.NewTrioOf(t, bin, func(o *node.ClusterOptions) {
		onHost := o.Wrap
		o.Wrap = func(i int, command []string) []string { return onHost(i, clocks.Wrap(i, command)) }
	})
	shoppers := harness.StartCustomers(tr.Dial, tr.Addresses)
	const day = 24 * time.Hour
	for i, offset := range []time.Duration{day, -day, 730 * day} {
		leader, err := tr.Leader(tr.Ctx)
		harness.FailOn(t, err)
		jump(t, tr, clocks, leader, offset)
		certifiesDespiteTheClock(t, tr, leader)
		done := bakes(t, tr, (leader+1)%3, fmt.Sprint(i))
		tr.Await(t, "the rollout to bake", func() bool { return baking(tr, leader) })
		jump(t, tr, clocks, leader, 0)
		if err := <-done; err != nil {
			t.Fatalf("after a jump by %s: %v", offset, err)
		}
		for at := range tr.Nodes {
			tr.Must(t, at, "cluster", "token", "create")
		}
	}
	shoppers.Leave(t)
	tr.Settled(t, 0, 3)
	tr.OnceEach(t)
	tr.OneRoot(t)
	records, err := judge.Read(tr.Ctx, tr.Nodes[0].API)
	harness.FailOn(t, err)
	if newest := records[len(records)-1].Txn.Meta.Time; time.Until(newest) > time.Minute {
		t.Errorf("the newest record is of %s", newest)
	}
	for i := range records[1:] {
		if records[i+1].Txn.Meta.Time.Before(records[i].Txn.Meta.Time) {
			t.Errorf("record %d is of %s, the one before of %s",
				records[i+1].Seq, records[i+1].Txn.Meta.Time, records[i].Txn.Meta.Time)
		}
	}
	joinWithAWrongClock(t, tr, clocks)
}

// certifiesDespiteTheClock checks that the status names a node with a wrong clock, and that the others accept its next
// certificate.
func certifiesDespiteTheClock(t *testing.T, tr *harness.Trio, at int) {
	t.Helper()
	other := tr.Nodes[(at+1)%3]
	var expires time.Time
	tr.Await(t, "the status to name the wrong clock", func() bool {
		status, err := other.API.ClusterStatus(tr.Ctx)
		if err != nil {
			return false
		}
		expires = status.Members[at].Expires
		return slices.ContainsFunc(status.Risks, func(r core.Risk) bool {
			return strings.HasPrefix(r.Message, "the clock of "+tr.Names[at])
		})
	})
	tr.Must(t, at, "cluster", "certificate", "renew", tr.Names[at])
	tr.Await(t, "a new certificate", func() bool {
		status, err := other.API.ClusterStatus(tr.Ctx)
		if err != nil || !status.Members[at].Expires.After(expires) {
			return false
		}
		expires = status.Members[at].Expires
		return true
	})
	if off := time.Until(expires) - ca.NodeLifetime; off.Abs() > time.Hour {
		t.Errorf("the new certificate expires %s later than it should", off)
	}
}

// joinWithAWrongClock checks that a machine whose clock is years behind is told so, and joins after its clock was set.
func joinWithAWrongClock(t *testing.T, tr *harness.Trio, clocks *clock.Clocks) {
	t.Helper()
	harness.FailOn(t, clocks.Set(4, -10*365*24*time.Hour))
	late, err := tr.Add(tr.Ctx)
	harness.FailOn(t, err)
	made, err := tr.Nodes[0].API.CreateJoinToken(tr.Ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker})
	harness.FailOn(t, err)
	if out, err := late.CLI(tr.Ctx, "cluster", "join", made.Text); err == nil ||
		!strings.Contains(out, "compare the clocks") {
		t.Fatalf("the join of a machine with a wrong clock: %v\n%s", err, out)
	}
	jump(t, tr, clocks, 3, 0)
	harness.FailOn(t, late.Join(tr.Ctx, made.Text))
	tr.Await(t, "the status to name the clock that was set", func() bool {
		out, _ := late.CLI(tr.Ctx, "status")
		return strings.Contains(out, "the clock of n4 was set while instard ran")
	})
}

// jump sets the clock of a node.
func jump(t *testing.T, tr *harness.Trio, clocks *clock.Clocks, at int, offset time.Duration) {
	t.Helper()
	harness.FailOn(t, clocks.Set(at+1, offset))
	harness.FailOn(t, clocks.Await(tr.Ctx, at+1, offset))
}

// bakes starts a rollout with a bake of some seconds, and returns its result.
func bakes(t *testing.T, tr *harness.Trio, through int, round string) <-chan error {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(tr.Dir, "hello.hcl"))
	harness.FailOn(t, err)
	data = bytes.Replace(data, []byte(`bake          = "0s"`), []byte(`bake = "4s"`), 1)
	data = bytes.Replace(data, []byte(`GREETING = "hello"`),
		fmt.Appendf(nil, "GREETING = \"hello\", ROUND = %q", round), 1)
	file := filepath.Join(tr.Dir, "bake.hcl")
	harness.FailOn(t, os.WriteFile(file, data, 0o600))
	done := make(chan error, 1)
	go func() {
		out, err := tr.Nodes[through].CLI(tr.Ctx, "apply", "-yes", file)
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, out)
		}
		done <- err
	}()
	return done
}

// baking reports whether the rollout bakes, according to a node.
func baking(tr *harness.Trio, at int) bool {
	view, err := tr.Nodes[at].API.Service(tr.Ctx, "hello", 0)
	return err == nil && view.Rollout != nil && view.Rollout.Rollout.Phase == core.RolloutBaking
}
