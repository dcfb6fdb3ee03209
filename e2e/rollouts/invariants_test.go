package rollouts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
)

// TestI1NoUnverifiedInstanceGetsTraffic: revisions that never become healthy, crash, or fail a smoke check get no
// request.
func TestI1NoUnverifiedInstanceGetsTraffic(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.3)
	if out := c.Refuse("version=2", "never_healthy=true", "progress_deadline=3s"); !strings.Contains(out, "503") {
		t.Errorf("the client does not say what the health check got:\n%s", out)
	}
	if out := c.Refuse("version=3", "crash=the shelves are empty", "progress_deadline=3s"); !strings.Contains(out,
		"the shelves are empty") {
		t.Errorf("the client does not show what the instance said:\n%s", out)
	}
	if active := c.Service().Service.Active; active != 1 {
		t.Errorf("revision %d is active, want 1", active)
	}
	result := customers.Stop()
	for _, record := range result.Records {
		if record.Revision > 1 {
			t.Fatalf("a customer was answered by revision %d", record.Revision)
		}
	}
	c.Satisfied(result)
	c.Hold(judge.Verified)
}

// TestI2NeverFewerThanWanted: during rollouts, rollbacks, and scaling with a rollout, a route always has at least the
// desired number of healthy instances.
func TestI2NeverFewerThanWanted(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.3)
	c.Deploy("version=2", "count=3")
	c.Must("rollback", "shop")
	c.Deploy("version=3", "count=1", "keep_previous=0s")
	c.Satisfied(customers.Stop())
	c.Hold(judge.Enough)
	c.Hold(judge.Drained)
}

// TestI3InstancesNeverChange: an instance keeps its artifact when the source changes, and its replacement gets the same
// artifact.
func TestI3InstancesNeverChange(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	source := filepath.Join(c.Dir, "source")
	harness.FailOn(t, os.CopyFS(source, os.DirFS(harness.Built.Shop)))
	c.Deploy("version=1", "artifact="+source, "banner=as deployed")
	before := c.Serving()
	harness.FailOn(t, os.Remove(filepath.Join(source, "announce")))
	harness.FailOn(t, os.WriteFile(filepath.Join(source, "shop"), []byte("#!/bin/sh\nexit 1\n"), 0o755))
	var replaced string
	for id := range before {
		replaced = id
	}
	c.Must("instance", "replace", replaced)
	c.Await("another instance in its place", func() bool {
		now := c.Serving()
		_, still := now[replaced]
		return !still && len(now) == len(before)
	})
	for id, v := range c.Serving() {
		was, ok := before[id]
		if ok && was.Status.Fingerprint != v.Status.Fingerprint {
			t.Errorf("%s has fingerprint %s and had %s", id, v.Status.Fingerprint, was.Status.Fingerprint)
		}
		if page := harness.Fetch(t, "http://"+v.Status.Addresses["http"]+"/"); !strings.Contains(page, "as deployed") {
			t.Errorf("%s shows another page than was deployed:\n%s", id, page)
		}
	}
	c.Hold(judge.Immutable)
}

// TestI5NothingIsDestroyedInUse: the old revision stops directly after the switch (keep_previous 0), while it still has
// slow requests and open WebSockets.
func TestI5NothingIsDestroyedInUse(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1", "keep_previous=0s", "bake=0s")
	streams := load.ShopStreams(0.2)
	for i := range streams {
		if streams[i].Pace > 0 {
			streams[i].Pace, streams[i].Rate = 500*time.Millisecond, 20
		}
	}
	customers, err := load.Start(t.Context(), load.Config{
		Timeout: time.Minute, Target: c.Listen, RevisionHeader: load.ShopRevisionHeader, Streams: streams,
	})
	harness.FailOn(t, err)
	for _, version := range []string{"2", "3", "4"} {
		c.Deploy("version="+version, "keep_previous=0s", "bake=0s")
		c.Await("the old revision is gone", func() bool {
			active := c.Service().Service.Active
			for _, v := range c.Instances() {
				if v.Instance.Revision != active {
					return false
				}
			}
			return true
		})
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.Drained)
}

// TestI7OlderTrafficStateNeverWins kills the daemon at each switch. The generation of the route never decreases.
func TestI7OlderTrafficStateNeverWins(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.3)
	for _, version := range []string{"2", "3"} {
		c.Crash("switching", harness.Enters(core.RolloutSwitching), c.Shop("version="+version)...)
		c.Await("revision "+version+" won", func() bool { return c.Rollout().Phase.Good() })
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.Ordered)
	route, err := c.Node.API.Route(t.Context(), "shop")
	harness.FailOn(t, err)
	c.Await("the data plane has the newest generation", func() bool {
		now, err := c.Node.API.Route(t.Context(), "shop")
		return err == nil && len(now.Statuses) == 1 && now.Statuses[0].Generation >= route.Route.Generation
	})
}

// TestI8NoFailedRequests: no request fails during rollouts, a rollback, a revision that becomes unhealthy, scaling, and
// a new configuration.
func TestI8NoFailedRequests(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.5)
	c.Deploy("version=2")
	c.Must("rollback", "shop")
	c.Refuse("version=3", "unhealthy_after=6s", "bake=20s")
	c.Must("service", "scale", "shop", "3")
	c.Await("three instances serve", func() bool { return len(c.Serving()) == 3 })
	c.Deploy("version=1", "count=3", "banner=everything must go")
	if page := harness.Fetch(t, "http://"+c.Listen+"/"); !strings.Contains(page, "everything must go") {
		t.Errorf("the new configuration is not shown:\n%s", page)
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
	if out := c.Must("audit", "verify"); !strings.Contains(out, "VERIFIED") {
		t.Errorf("audit verify says:\n%s", out)
	}
}

// TestI9LifeGoesOnWithoutControlPlane: instances and traffic continue while instard is down, and the same instances run
// after its start.
func TestI9LifeGoesOnWithoutControlPlane(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Deploy("version=1")
	customers := c.Customers(0.5)
	before := c.Births.Alive()
	harness.FailOn(t, c.Node.Kill())
	from, _ := customers.Count()
	c.Await("300 customers were served without a control plane", func() bool {
		now, _ := customers.Count()
		return now >= from+300
	})
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Deploy("version=2") // instard works again
	c.Satisfied(customers.Stop())
	after := c.Births.Alive()
	for id, pid := range before {
		if after[id] != pid {
			t.Errorf("%s was process %d and is %d", id, pid, after[id])
		}
	}
}
