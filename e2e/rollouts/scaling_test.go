package rollouts

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/soak"
)

// scaling applies a version of the shop with automatic scaling.
func scaling(m *harness.Machines, at int, version string) {
	m.Helper()
	m.Must(at, "apply", "-yes", filepath.Join(harness.Built.Repository, "e2e/testdata/scaling.hcl"),
		"-var", "version="+version,
		"-var", "artifact="+harness.Built.Shop, "-var", "births="+m.Births, "-var", "listen="+harness.ShopAddress)
}

// TestScalingFollowsTheLoad triples the load on three machines and lowers it again. During the increase, the leader is
// killed and a new revision is rolled out. No request fails, and there are always enough instances.
func TestScalingFollowsTheLoad(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := harness.NewMachines(t)
	scaling(m, 0, "1")
	at := 0 // the machine whose instard the test uses
	shop := func() core.ServiceView {
		view, err := m.Nodes[at].API.Service(m.Ctx, "shop", 0)
		if err != nil {
			return core.ServiceView{} // it has no leader at the moment, or has just started
		}
		return view
	}
	wants := func(least, most int) func() bool {
		return func() bool {
			view := shop()
			return view.Service.Count >= least && view.Service.Count <= most && view.Healthy == view.Service.Count
		}
	}
	usual := m.Customers(0.1) // 60 requests per second
	m.Await("instances for the usual customers", wants(2, 3))

	more := m.Customers(0.2) // 160 in total, and messages on WebSockets
	m.Await("more instances", func() bool { return shop().Service.Count > 3 })
	leader, err := m.Leader(m.Ctx)
	harness.FailOn(t, err)
	harness.FailOn(t, m.Nodes[leader].Kill())
	at = (leader + 1) % 3
	if _, err := m.Leader(m.Ctx, m.Names[leader]); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, m.Nodes[leader].StartAgain(m.Ctx))
	reached := shop().Service.Count
	scaling(m, at, "2")
	if now := shop().Service.Count; now < reached {
		t.Errorf("the rollout has left %d instances, %d were needed before", now, reached)
	}
	m.Await("as many instances as all customers need", wants(5, 7))
	if text := m.Must(at, "scale", "explain", "shop"); !strings.Contains(text, "requests/s ÷ 30") {
		t.Errorf("the explanation is:\n%s", text)
	}
	m.Satisfied(more)
	m.Await("as few instances as before", wants(2, 3))
	m.Satisfied(usual)

	records, err := judge.Read(m.Ctx, m.Nodes[at].API)
	harness.FailOn(t, err)
	broken, err := judge.All(records)
	harness.FailOn(t, err)
	for _, line := range broken[:min(len(broken), 10)] {
		t.Error(line)
	}
}
