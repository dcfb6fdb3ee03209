package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

// I14: an approved service writes nothing while another one of its environment waits for its approval.
func TestWaitingForAnApprovalWritesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	both := func(version int) string {
		declare := func(name string) string {
			service := greeter(name, fmt.Sprintf(`env = { VERSION = "%d" }`, version))
			if version == 1 {
				return service
			}
			return strings.Replace(service, `rollout { bake = "0s" }`, "rollout {\n approval {}\n}", 1)
		}
		return declarationFile(t, declare("shop"), declare("api"), `environment "market" { services = ["shop", "api"] }`)
	}
	c.must("apply", "-yes", both(1))
	c.must("apply", "-yes", "-detach", both(2))
	c.await("the rollout waits for its approval", func() bool { return c.rollout().Phase == core.RolloutApproving })
	c.must("rollout", "approve", "shop")
	before := len(c.records())
	for range 20 { // a loop that writes has a turn for each of these
		c.must("service", "list")
	}
	written := 0
	for _, record := range c.records()[before:] {
		for _, op := range record.Txn.Ops {
			if op.Kind == core.KindRollout && op.ID == "shop/2" && !op.Delete {
				written++
			}
		}
	}
	if r := c.rollout(); written > 2 || r.Phase.Over() {
		// it may note once that it has reached the point at which it waits
		t.Errorf("the rollout is %s, and was written %d times after its approval", r.Phase, written)
	}
}
