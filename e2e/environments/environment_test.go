package environments

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// end stops the requests, and fails the test if one has failed or has mixed versions.
func end(t *testing.T, v *harness.Shoppers) {
	t.Helper()
	v.Stop()
	v.Users.Wait()
	for i, text := range v.Failed {
		if i < 10 {
			t.Errorf("I8: failed: %s", text)
		}
	}
	for i, text := range v.Mixed {
		if i < 10 {
			t.Errorf("mixed versions: %s", text)
		}
	}
	t.Logf("%d requests, %d failed, %d with mixed versions; answers by version: %v",
		v.Answers, len(v.Failed), len(v.Mixed), v.Versions)
}

// market returns the arguments that apply the example with a version.
func market(c *harness.Cluster, version int, more ...string) []string {
	return marketAt(c.Listen, version, more...)
}

func marketAt(listen string, version int, more ...string) []string {
	args := []string{"apply", "-yes", "../examples/environment/market.hcl", "-var", "bake=0s"}
	for _, v := range append([]string{
		"artifact=" + harness.Built.Market, "listen=" + listen, "version=" + strconv.Itoa(version),
	},
		more...) {
		args = append(args, "-var", v)
	}
	return args
}

// TestEnvironmentSwitchesAsOne switches three services that call each other, back and forth, while requests arrive and
// instard and its drivers are killed. No request fails, and no answer has more than one version.
func TestEnvironmentSwitchesAsOne(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	rounds := 50
	if testing.Short() {
		rounds = 3
	}
	c := harness.NewCluster(t)
	c.Must(market(c, 1)...)
	shoppers := harness.VisitMarket(t, nil, c.Listen)
	version, random := 1, rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		next := round + 2
		done := c.Start(market(c, next)...)
		switch random.IntN(3) {
		case 0:
			c.KillDriver("process")
		case 1:
			harness.FailOn(t, c.Node.Kill())
			harness.FailOn(t, c.Node.Start(c.Context()))
		}
		<-done
		c.Must(market(c, next)...) // again, because instard may have been killed before it got the command
		c.Await(fmt.Sprintf("version %d serves", next), func() bool { return serves(c, next) })
		if random.IntN(2) == 0 {
			c.Must("rollback", "-environment", "market")
			c.Await(fmt.Sprintf("version %d serves again", version), func() bool { return serves(c, version) })
			continue
		}
		version = next
	}
	end(t, shoppers)
}

var environmentRounds = flag.Int("environment-rounds", 6, "switches in TestEnvironmentBetweenNodes")

// TestEnvironmentBetweenNodes does the same on three nodes, where calls go to other nodes, too. The leader or another
// node is killed while the services switch, in every third round with its compute driver, and comes back.
func TestEnvironmentBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	must := func(at int, args ...string) {
		t.Helper()
		if out, err := m.Nodes[at].CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	must(0, marketAt(":8080", 1)...)
	shoppers := harness.VisitMarket(t, m.Dial, m.Addresses()...)
	for round := range *environmentRounds {
		leader, err := m.Leader(ctx)
		harness.FailOn(t, err)
		killed := (leader + round%2) % len(m.Nodes) // the leader in every other round
		other := m.Nodes[(killed+1)%len(m.Nodes)]
		done := make(chan error, 1)
		go func() {
			out, err := other.CLI(ctx, marketAt(":8080", round+2)...)
			if err != nil {
				err = fmt.Errorf("%w\n%s", err, out)
			}
			done <- err
		}()
		awaitVerifying(ctx, other.API, round+2)
		harness.FailOn(t, m.Nodes[killed].Kill())
		if round%3 == 1 {
			harness.FailOn(t,
				syscall.Kill(harness.AwaitDriver(t, m.Nodes[killed].DataDir(), "compute_process_local"), syscall.SIGKILL))
		}
		harness.FailOn(t, m.Nodes[killed].StartAgain(ctx))
		harness.FailOn(t, m.Nodes[killed].AwaitReady(ctx))
		harness.FailOn(t, <-done)
		if round%3 == 2 {
			must(killed, "rollback", "-environment", "market")
		}
	}
	end(t, shoppers)
}

// awaitVerifying returns when a rollout to a revision, or to a later one, has reached the phase verifying, or when ctx
// ends.
func awaitVerifying(ctx context.Context, api *client.Client, revision int) {
	hasReached := func(v core.RolloutView) bool {
		return v.Rollout.To >= revision && v.Rollout.Phase >= core.RolloutVerifying
	}
	for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
		if r, err := api.Rollouts(ctx, client.List{Active: true, Limit: 100}); err == nil &&
			slices.ContainsFunc(r.Items, hasReached) {
			return
		}
	}
}

// TestEnvironmentLosesAMachine kills the leader's machine with its proxies and instances while the services switch.
// Requests in these processes are lost, but no answer has more than one version, and the next apply brings the other
// nodes to the new one.
func TestEnvironmentLosesAMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembersOf(t, harness.Built.Bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "8s"` })
	lost, err := m.Leader(ctx)
	harness.FailOn(t, err)
	other, addresses := m.Nodes[(lost+1)%len(m.Nodes)], slices.Delete(m.Addresses(), lost, lost+1)
	must := func(args ...string) {
		t.Helper()
		if out, err := other.CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	must(marketAt(":8080", 1)...)
	during := harness.VisitMarket(t, m.Dial, addresses...)
	must(append(marketAt(":8080", 2), "-detach")...)
	awaitVerifying(ctx, other.API, 2)
	harness.FailOn(t, m.Hosts.Vanish(ctx, lost+1))
	(&harness.Cluster{T: t}).Await("version 2 serves", func() bool { // a smoke check may have failed with the machine
		_, err := other.CLI(ctx, marketAt(":8080", 2)...)
		return err == nil
	})
	during.Stop()
	during.Users.Wait()
	t.Logf("%d requests, %d failed", during.Answers, len(during.Failed))
	if len(during.Mixed) > 0 {
		t.Errorf("%d answers have mixed versions, such as %q", len(during.Mixed), during.Mixed[0])
	}
	visitor := &http.Client{
		Timeout: harness.Patience, Transport: &http.Transport{DialContext: m.Dial, DisableKeepAlives: true},
	}
	for _, address := range addresses {
		(&harness.Cluster{T: t}).Await(address+" answers with version 2", func() bool {
			text, err := harness.AskMarket(visitor, "http://"+address+"/", nil)
			return err == nil && text == "web 2, api 2, search 2"
		})
	}
}

// serves reports whether the market answers with a version, and no rollout is in progress.
func serves(c *harness.Cluster, version int) bool {
	text, err := harness.AskMarket(http.DefaultClient, "http://"+c.Listen+"/", nil)
	if is, _ := harness.VersionOf(text); err != nil || is != strconv.Itoa(version) {
		return false
	}
	page, err := c.Node.API.Rollouts(c.Context(), client.List{Active: true, Limit: 100})
	for i := range page.Items {
		if !page.Items[i].Rollout.Phase.Done() {
			return false
		}
	}
	return err == nil
}

// TestEnvironmentPreview looks at a version that does not serve yet: by header and by host name, all services answer
// with the new one.
func TestEnvironmentPreview(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must(market(c, 1)...)
	c.Must(append(market(c, 2, "bake=1h"), "-detach")...)
	c.Await("the new version bakes", func() bool {
		r, err := c.Node.API.Rollout(c.Context(), "web/2")
		return err == nil && r.Rollout.Phase == core.RolloutBaking
	})
	text, err := harness.AskMarket(http.DefaultClient, "http://"+c.Listen+"/",
		func(r *http.Request) { r.Host = "next.market.example" })
	if version, same := harness.VersionOf(text); err != nil || version != "2" || !same {
		t.Errorf("the preview answers %q, %v", text, err)
	}
	c.Must("rollback", "-environment", "market")
	if text, err := harness.AskMarket(http.DefaultClient, "http://"+c.Listen+"/", nil); err != nil ||
		text != "web 1, api 1, search 1" {
		t.Errorf("after the rollback: %q, %v", text, err)
	}
}
