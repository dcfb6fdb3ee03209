package routes

import (
	"fmt"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/balancer"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
)

// dockerEdge is a service in containers behind HAProxy.
type dockerEdge struct {
	*harness.DockerCluster
	balancer *balancer.Balancer
}

func newDockerEdge(t *testing.T) *dockerEdge {
	t.Helper()
	// HAProxy checks at its default interval; see the comment at the health check in testdata/docker.hcl.
	b, target := harness.StartHAProxy(t, "1s")
	return &dockerEdge{harness.DockerClusterBehind(t, target), b}
}

// apply deploys the next version of the shop, and waits for the end of the rollout.
func (c *dockerEdge) apply(version int, variables ...string) {
	c.Helper()
	c.Must(c.Args(version, append([]string{"driver=haproxy"}, variables...)...)...)
}

// everybody sends the usual requests of customers, and also orders on idle connections.
func (c *dockerEdge) everybody(scale float64) *load.Run {
	c.Helper()
	run, err := load.Start(c.Context(), load.Config{
		Timeout: time.Minute, Target: c.Listen, RevisionHeader: load.ShopRevisionHeader,
		Streams: append(load.ShopStreams(scale), load.ShopIdlePosts(scale)),
	})
	harness.FailOn(c.T, err)
	c.Cleanup(func() { run.Stop() })
	return run
}

// back rolls back to the warm revision, and waits until HAProxy has confirmed the traffic.
func (c *dockerEdge) back() {
	c.Helper()
	before := c.Service().Service
	if _, err := c.Node.API.Rollback(c.Context(), client.Write{}, "shop", before.Previous); err != nil {
		c.Fatal(err)
	}
	c.Await("the rollback is done", func() bool {
		now := c.Service()
		return now.Service.Active == before.Previous && now.Rollout.Rollout.Phase >= core.RolloutRetiring
	})
}

// reloads returns how often HAProxy was reloaded.
func (c *dockerEdge) reloads() int {
	c.Helper()
	procs, err := socket.Master{Path: c.balancer.Socket()}.Processes(c.Context())
	harness.FailOn(c.T, err)
	return procs.Reloads
}

// TestI8SwitchesOfContainers repeats rollouts and rollbacks of a service in containers behind HAProxy, under every kind
// of load. No request fails, and HAProxy is not reloaded.
func TestI8SwitchesOfContainers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const replacements, switches = 5, 100
	c := newDockerEdge(t)
	warm := []string{"keep_previous=5m", "bake=0s"}
	c.apply(0, warm...)
	reloads := c.reloads()
	customers := c.everybody(0.7)
	for n := range switches {
		if n%(switches/replacements) == 0 {
			c.apply(n+1, warm...)
		} else {
			c.back()
		}
	}
	result := customers.Stop()
	c.Satisfied(result)
	c.Hold(judge.All)
	c.Hold(judge.Enough)
	if got, err := judge.Switches(c.Records(), "shop"); err != nil || len(got) != switches+1 {
		t.Errorf("the log has %d switches (%v), want %d and the first", len(got), err, switches)
	}
	if now := c.reloads(); now != reloads {
		t.Errorf("HAProxy was reloaded %d times for switches", now-reloads)
	}
	c.served(result)
}

// served fails the test if a kind of request is missing.
func (c *dockerEdge) served(result *load.Result) {
	c.Helper()
	seen := map[load.Kind]int{}
	for _, row := range result.Summary() {
		seen[row.Kind] = row.Requests
	}
	for kind := load.KeepAlive; kind <= load.Echo; kind++ {
		if seen[kind] == 0 {
			c.Errorf("no customer of the kind %s came", kind)
		}
	}
	c.Log(fmt.Sprint(seen))
}
