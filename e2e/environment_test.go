package e2e

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// shoppers send requests to the market, whose answers name the version of each service.
type shoppers struct {
	stop  context.CancelFunc
	users sync.WaitGroup

	mu       sync.Mutex
	answers  int
	mixed    []string
	failed   []string
	versions map[string]int
}

// visitMarket sends requests to the addresses until the test calls end. dial may be nil.
func visitMarket(t *testing.T, dial dialer, addresses ...string) *shoppers {
	ctx, stop := context.WithCancel(context.Background())
	v := &shoppers{stop: stop, versions: map[string]int{}}
	for i := range 4 {
		address := addresses[i%len(addresses)]
		v.users.Go(func() {
			api := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: dial}}
			defer api.CloseIdleConnections()
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				text, err := askMarket(api, "http://"+address+"/", nil)
				v.note(text, err)
				<-tick.C
			}
		})
	}
	t.Cleanup(func() { stop(); v.users.Wait() })
	return v
}

// askMarket returns the answer to a request; change can change the request before.
func askMarket(api *http.Client, url string, change func(*http.Request)) (string, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	if change != nil {
		change(request)
	}
	response, err := api.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

func (v *shoppers) note(text string, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.answers++
	if err != nil {
		v.failed = append(v.failed, err.Error())
		return
	}
	version, same := versionOf(text)
	if !same {
		v.mixed = append(v.mixed, text)
	}
	v.versions[version]++
}

// versionOf returns the version of the first service in an answer, and whether the others have the same: "web 2, api 2,
// search 2".
func versionOf(text string) (version string, same bool) {
	services := strings.Split(text, ", ")
	for i, service := range services {
		_, is, _ := strings.Cut(service, " ")
		if i == 0 {
			version = is
		} else if is != version {
			return version, false
		}
	}
	return version, len(services) == 3
}

// end stops the requests, and fails the test if one has failed or has mixed versions.
func (v *shoppers) end(t *testing.T) {
	t.Helper()
	v.stop()
	v.users.Wait()
	for i, text := range v.failed {
		if i < 10 {
			t.Errorf("I8: failed: %s", text)
		}
	}
	for i, text := range v.mixed {
		if i < 10 {
			t.Errorf("mixed versions: %s", text)
		}
	}
	t.Logf("%d requests, %d failed, %d with mixed versions; answers by version: %v",
		v.answers, len(v.failed), len(v.mixed), v.versions)
}

// market returns the arguments that apply the example with a version.
func (c *cluster) market(version int, more ...string) []string {
	return marketAt(c.listen, version, more...)
}

func marketAt(listen string, version int, more ...string) []string {
	args := []string{"apply", "-yes", "../examples/environment/market.hcl", "-var", "bake=0s"}
	for _, v := range append([]string{"artifact=" + built.market, "listen=" + listen, "version=" + strconv.Itoa(version)},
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
	c := newCluster(t)
	c.must(c.market(1)...)
	shoppers := visitMarket(t, nil, c.listen)
	version, random := 1, rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		next := round + 2
		done := c.start(c.market(next)...)
		switch random.IntN(3) {
		case 0:
			c.killDriver("process")
		case 1:
			failOn(t, c.node.Kill())
			failOn(t, c.node.Start(c.Context()))
		}
		<-done
		c.must(c.market(next)...) // again, because instard may have been killed before it got the command
		c.await(fmt.Sprintf("version %d serves", next), func() bool { return c.serves(next) })
		if random.IntN(2) == 0 {
			c.must("rollback", "-environment", "market")
			c.await(fmt.Sprintf("version %d serves again", version), func() bool { return c.serves(version) })
			continue
		}
		version = next
	}
	shoppers.end(t)
}

var environmentRounds = flag.Int("environment-rounds", 6, "switches in TestEnvironmentBetweenNodes")

// TestEnvironmentBetweenNodes does the same on three nodes, where calls go to other nodes, too. The leader or another
// node is killed while the services switch, in every third round with its compute driver, and comes back.
func TestEnvironmentBetweenNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := newMembers(t)
	must := func(at int, args ...string) {
		t.Helper()
		if out, err := m.Nodes[at].CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	must(0, marketAt(":8080", 1)...)
	shoppers := visitMarket(t, m.dial, m.addresses()...)
	for round := range *environmentRounds {
		leader, err := m.Leader(ctx)
		failOn(t, err)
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
		failOn(t, m.Nodes[killed].Kill())
		if round%3 == 1 {
			failOn(t, syscall.Kill(awaitDriver(t, m.Nodes[killed].DataDir(), "compute_process_local"), syscall.SIGKILL))
		}
		failOn(t, m.Nodes[killed].StartAgain(ctx))
		failOn(t, m.Nodes[killed].AwaitReady(ctx))
		failOn(t, <-done)
		if round%3 == 2 {
			must(killed, "rollback", "-environment", "market")
		}
	}
	shoppers.end(t)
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
	m, ctx := newMembersOf(t, built.bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "8s"` })
	lost, err := m.Leader(ctx)
	failOn(t, err)
	other, addresses := m.Nodes[(lost+1)%len(m.Nodes)], slices.Delete(m.addresses(), lost, lost+1)
	must := func(args ...string) {
		t.Helper()
		if out, err := other.CLI(ctx, args...); err != nil {
			t.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	must(marketAt(":8080", 1)...)
	during := visitMarket(t, m.dial, addresses...)
	must(append(marketAt(":8080", 2), "-detach")...)
	awaitVerifying(ctx, other.API, 2)
	failOn(t, m.hosts.Vanish(ctx, lost+1))
	(&cluster{T: t}).await("version 2 serves", func() bool { // a smoke check may have failed with the machine
		_, err := other.CLI(ctx, marketAt(":8080", 2)...)
		return err == nil
	})
	during.stop()
	during.users.Wait()
	t.Logf("%d requests, %d failed", during.answers, len(during.failed))
	if len(during.mixed) > 0 {
		t.Errorf("%d answers have mixed versions, such as %q", len(during.mixed), during.mixed[0])
	}
	visitor := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: m.dial, DisableKeepAlives: true}}
	for _, address := range addresses {
		(&cluster{T: t}).await(address+" answers with version 2", func() bool {
			text, err := askMarket(visitor, "http://"+address+"/", nil)
			return err == nil && text == "web 2, api 2, search 2"
		})
	}
}

// serves reports whether the market answers with a version, and no rollout is in progress.
func (c *cluster) serves(version int) bool {
	text, err := askMarket(http.DefaultClient, "http://"+c.listen+"/", nil)
	if is, _ := versionOf(text); err != nil || is != strconv.Itoa(version) {
		return false
	}
	page, err := c.node.API.Rollouts(c.Context(), client.List{Active: true, Limit: 100})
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
	c := newCluster(t)
	c.must(c.market(1)...)
	c.must(append(c.market(2, "bake=1h"), "-detach")...)
	c.await("the new version bakes", func() bool {
		r, err := c.node.API.Rollout(c.Context(), "web/2")
		return err == nil && r.Rollout.Phase == core.RolloutBaking
	})
	text, err := askMarket(http.DefaultClient, "http://"+c.listen+"/",
		func(r *http.Request) { r.Host = "next.market.example" })
	if version, same := versionOf(text); err != nil || version != "2" || !same {
		t.Errorf("the preview answers %q, %v", text, err)
	}
	c.must("rollback", "-environment", "market")
	if text, err := askMarket(http.DefaultClient, "http://"+c.listen+"/", nil); err != nil ||
		text != "web 1, api 1, search 1" {
		t.Errorf("after the rollback: %q, %v", text, err)
	}
}
