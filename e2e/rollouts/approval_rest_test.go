package rollouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
)

// I14: an approved service writes nothing while another one of its environment waits for its approval.
func TestWaitingForAnApprovalWritesNothing(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	both := func(version int) string {
		declare := func(name string) string {
			service := harness.Greeter(name, fmt.Sprintf(`env = { VERSION = "%d" }`, version))
			if version == 1 {
				return service
			}
			return strings.Replace(service, `rollout { bake = "0s" }`, "rollout {\n approval {}\n}", 1)
		}
		return harness.DeclarationFile(t, declare("shop"), declare("api"),
			`environment "market" { services = ["shop", "api"] }`)
	}
	c.Must("apply", "-yes", both(1))
	c.Must("apply", "-yes", "-detach", both(2))
	c.Await("the rollout waits for its approval", func() bool { return c.Rollout().Phase == core.RolloutApproving })
	c.Must("rollout", "approve", "shop")
	before := len(c.Records())
	for range 20 { // a loop that writes has a turn for each of these
		c.Must("service", "list")
	}
	written := 0
	for _, record := range c.Records()[before:] {
		for _, op := range record.Txn.Ops {
			if op.Kind == core.KindRollout && op.ID == "shop/2" && !op.Delete {
				written++
			}
		}
	}
	if r := c.Rollout(); written > 2 || r.Phase.Over() {
		// it may note once that it has reached the point at which it waits
		t.Errorf("the rollout is %s, and was written %d times after its approval", r.Phase, written)
	}
}
