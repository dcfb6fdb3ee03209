package routes

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/balancer"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// TestHAProxyCrashes replaces a service in containers behind HAProxy under load, while instard is killed at every
// phase, HAProxy is reloaded, and dockerd restarts. No request fails (I1, I4, I5, I7, I8).
func TestHAProxyCrashes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newDockerEdge(t)
	c.apply(0)
	customers := c.everybody(0.3)
	version := 0
	next := func() []string {
		version++
		return c.Args(version, "driver=haproxy")
	}
	done := c.Start(next()...)
	c.Await("the rollout begins", func() bool { return len(c.Instances()) > 2 })
	// While the engine starts, published ports refuse connections, and HAProxy has no other instance.
	down := load.Window{From: time.Now()}
	c.RestartEngine()
	down.To = time.Now()
	<-done
	c.Settled("dockerd was killed in a rollout")
	succeeded(c.Cluster, "dockerd was killed in a rollout")
	for _, moment := range []struct {
		what string
		at   func(core.Event) bool
	}{
		{"provisioning", harness.Enters(core.RolloutProvisioning)},
		{"verifying", harness.Enters(core.RolloutVerifying)},
		{"switching", harness.Enters(core.RolloutSwitching)},
		{"baking", harness.Enters(core.RolloutBaking)},
		{"retiring", harness.Enters(core.RolloutRetiring)},
	} {
		c.Crash(moment.what, moment.at, next()...)
		harness.FailOn(t, c.balancer.Reload(t.Context()))
		c.Settled("the daemon was killed at " + moment.what)
		succeeded(c.Cluster, "the daemon was killed at "+moment.what)
	}
	satisfiedBut(c.Cluster, customers.Stop(), []load.Window{down})
	c.Hold(judge.All)
	c.Hold(judge.Enough)
}

// succeeded fails the test if the latest rollout has not succeeded, or another revision answers.
func succeeded(c *harness.Cluster, what string) {
	c.Helper()
	r := c.Rollout()
	if r.Phase != core.RolloutSucceeded {
		c.Fatalf("%s: rollout %s is %s, want succeeded", what, r.ID(), r.Phase)
	}
	if got := answeredBy(c.T, "http://"+c.Listen+"/"); got != fmt.Sprint(r.To) {
		c.Errorf("%s: revision %q answers, want %d", what, got, r.To)
	}
}

// TestHAProxyKilled kills HAProxy before, during and after a switch, and starts it again, also while instard is down.
// Requests fail only while HAProxy is down. Afterwards it serves the current revision at once, and further rollouts and
// rollbacks succeed (I7, I8).
func TestHAProxyKilled(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, b := harness.HAProxyCluster(t)
	quick := []string{"driver=haproxy", "keep_previous=1s", "bake=1s"}
	c.Deploy(append(quick, "version=-1", "count=4")...)
	rollBehind(c, b, "driver=haproxy", "keep_previous=0s", "bake=1s", "version=0", "count=4")
	customers := c.Customers(0.3)
	var down []load.Window
	kill := func() {
		t.Helper()
		from := time.Now()
		b.Kill()
		harness.FailOn(t, b.Start(t.Context()))
		down = append(down, load.Window{From: from, To: time.Now()})
	}
	for i, phase := range []core.RolloutPhase{
		core.RolloutVerifying, core.RolloutSwitching, core.RolloutRetiring,
	} {
		after := c.Seq()
		done := c.Start(c.Shop(append(quick, fmt.Sprintf("version=%d", i+1))...)...)
		c.Event(after, phase.String(), harness.Enters(phase))
		kill()
		<-done
		c.Settles(phase.String(), 2)
		succeeded(c, "HAProxy was killed at "+phase.String())
	}
	c.Deploy("driver=haproxy", "version=7")
	active := fmt.Sprint(c.Service().Service.Active)
	harness.FailOn(t, c.Node.Kill())
	kill()
	// HAProxy has the current configuration in its files, so it needs no instard.
	if got := answeredBy(t, "http://"+c.Listen+"/"); got != active {
		t.Errorf("after HAProxy's restart revision %q answers, want %s", got, active)
	}
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Must("rollback", "shop")
	c.Deploy("driver=haproxy", "version=8")
	c.Refuse("driver=haproxy", "version=9", "unhealthy_after=3s", "bake=20s")
	satisfiedBut(c, customers.Stop(), down)
	c.Hold(judge.All)
}

// rollBehind replaces four instances behind HAProxy with a rolling rollout and without a reload. Only verified
// instances get requests (I1), enough instances always serve (I2), and no request fails (I8).
func rollBehind(c *harness.Cluster, b *balancer.Balancer, variables ...string) {
	c.Helper()
	reloads := func() int {
		procs, err := socket.Master{Path: b.Socket()}.Processes(c.Context())
		harness.FailOn(c.T, err)
		return procs.Reloads
	}
	before, customers := reloads(), c.Customers(0.3)
	c.Deploy(append(variables, "strategy=rolling", "max_surge=1", "max_unavailable=1")...)
	c.Settles("a rolling rollout", 4)
	succeeded(c, "a rolling rollout")
	if r := c.Rollout(); r.Rolling == nil || r.Rolling.Joined != 4 {
		c.Errorf("rollout %s: %+v", r.ID(), r.Rolling)
	}
	if now := reloads(); now != before {
		c.Errorf("HAProxy was reloaded %d times for a rolling rollout", now-before)
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
	c.Hold(judge.Enough)
	c.Hold(judge.Bounded)
}

// satisfiedBut fails the test if a request failed (I8), except for requests during the windows in down, and the next
// message on WebSockets that were open then.
func satisfiedBut(c *harness.Cluster, result *load.Result, down []load.Window) {
	c.Helper()
	switches, err := judge.Switches(c.Records(), "shop")
	harness.FailOn(c.T, err)
	failed := 0
	for i := range result.Records {
		r := &result.Records[i]
		if r.Outcome == load.OK {
			continue
		}
		failed++
		begin, end := result.Start.Add(r.Begin), result.Start.Add(r.End)
		if r.Kind == load.Echo {
			begin = begin.Add(-nextMessage)
		}
		if !slices.ContainsFunc(down, func(w load.Window) bool { return end.After(w.From) && begin.Before(w.To) }) {
			c.Errorf("I8: %s, begun at %s and over at %s, while nothing was down: %s",
				r.Kind, begin.Format("15:04:05.000"), end.Format("15:04:05.000"), r.Outcome)
		}
	}
	for i, line := range result.WrongRevision(judge.Timeline(switches)) {
		if i < 10 {
			c.Errorf("I8: wrong revision: %s", line)
		}
	}
	c.Logf("%d requests, %d failed while something was down; %d of %d sessions with it",
		len(result.Records), failed, result.Lost, result.Sessions)
}

// nextMessage is the maximum time between two messages on a WebSocket, with a reserve.
const nextMessage = 5 * time.Second

// answeredBy returns the revision that answers a request.
func answeredBy(t *testing.T, url string) string {
	t.Helper()
	res, err := http.Get(url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	return res.Header.Get(load.ShopRevisionHeader)
}
