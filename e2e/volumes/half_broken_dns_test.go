package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// withHostNames lets each node advertise a name. The nodes have a hosts file of their own, and ask the host of the
// clients for other names.
func withHostNames(t *testing.T, o *node.ClusterOptions) {
	var names strings.Builder
	for i := 1; i <= 3; i++ {
		fmt.Fprintf(&names, "%s n%d.test\n", o.Host(i), i)
	}
	hosts, resolver := filepath.Join(o.Dir, "hosts"), filepath.Join(o.Dir, "resolv.conf")
	harness.FailOn(t, os.WriteFile(hosts, []byte(names.String()), 0o600))
	harness.FailOn(t, os.WriteFile(resolver, []byte("nameserver "+o.Host(lab.Clients)+"\n"), 0o600))

	o.Text = func(i int) string {
		return fmt.Sprintf(`node { name = "n%d" }
cluster {
  name      = "test"
  listen    = "%s:4748"
  advertise = "n%[1]d.test:4748"
}
`, i, o.Host(i)) + harness.ReplicatedNode
	}
	enter := o.Wrap
	o.Wrap = func(i int, command []string) []string {
		const script = `mount --bind "$0" /etc/hosts; mount --bind "$1" /etc/resolv.conf; shift; exec "$@"`
		return enter(i, append([]string{"unshare", "--mount", "sh", "-ec", script, hosts, resolver}, command...))
	}
}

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

		silent, err := r.Hosts.ListenUDP(r.Ctx, lab.Clients, r.Hosts.Address(lab.Clients)+":53")
		harness.FailOn(r.T, err)
		defer func() { _ = silent.Close() }()
		harness.FailOn(r.T, os.Truncate(filepath.Join(filepath.Dir(leader.DataDir()), "hosts"), 0))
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
	}}, withHostNames)
}
