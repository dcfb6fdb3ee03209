package rollout_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// I14: a service that has its approval writes nothing while another one of its environment lacks it.
func TestApprovedServiceRestsWhileItWaits(t *testing.T) {
	s := newShop(t)
	api, web := s.services[0], s.services[2]
	for _, m := range []*machine{api, web} {
		m.specs[2].Rollout.Approval = &core.ApprovalSpec{By: 1, Within: core.Duration(8 * time.Hour)}
	}
	must(t, s.begin(core.RolloutDeploy, 2, s.services...))
	s.settle(time.Minute)
	decide(t, api.world, core.Approval{By: "bob"})
	s.settle(time.Minute)
	if d := rollout.Plan(api.view(), api.now.Add(time.Hour)); !d.Empty() ||
		!strings.Contains(d.Waiting, "the other services") {
		t.Fatalf("an hour later it writes %+v, and waits for %q", d.Rollout, d.Waiting)
	}
	s.setTime(api.now.Add(time.Hour)) // longer than the progress deadline
	decide(t, web.world, core.Approval{By: "bob"})
	s.until(t, "switched", func() bool { return api.service.Active == 2 })
}
