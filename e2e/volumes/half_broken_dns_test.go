package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// When DNS stops answering, the members elect a leader, a member starts again, and the relays connect.
func TestClusterOutlastsDNS(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"it hangs": func(r *harness.Replicated) {
		s := newTroubled(r)
		leader := r.Nodes[s.leader]
		waittest.Until(r.T, "the leader has saved the IPs", func() bool {
			record, _ := os.ReadFile(filepath.Join(leader.DataDir(), "cluster.json"))
			return strings.Count(string(record), `.test": "`) == 3
		})

		r.DNS.SetSilent(true)
		r.At = s.home
		awaitCause(r, core.ProblemDNS, "DNS does not resolve")

		r.Vanish(s.leader)
		harness.FailOn(r.T, leader.StartAgain(r.Ctx))
		harness.FailOn(r.T, r.AwaitReady(r.Ctx))
		s.requireUntouched()

		last := s.Receipts[len(s.Receipts)-30:]
		if !strings.Contains(fmt.Sprint(last), r.Addresses()[s.leader]) {
			r.T.Errorf("the restarted node forwards no writes: %v", last)
		}
	}}, harness.WithHostNames)
}
