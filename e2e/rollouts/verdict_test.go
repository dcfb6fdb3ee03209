package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// The statuses with which the shop gives no answer.
const hangs, resets = 0, -1

const shortBake = `rollout { bake = "6s" }`

// shopBehind returns the shop of the README behind a traffic driver. Its revision 1 serves.
func shopBehind(t *testing.T, driver, inRoute string) (*harness.Cluster, *readmeShop) {
	t.Helper()
	var c *harness.Cluster
	if driver == "haproxy" {
		c, _ = harness.HAProxyCluster(t)
	} else {
		c = harness.NewCluster(t)
	}

	shop := newReadmeShop(t, c.Listen)
	shop.setRoute(fmt.Sprintf("driver = %q\n listen = %q\n %s", driver, c.Listen, inRoute))
	c.Must(shop.release(http.StatusOK, noBake)...)
	return c, shop
}

// setRoute replaces the body of the route, which is the last block of the service.
func (s *readmeShop) setRoute(body string) {
	s.declaration = regexp.MustCompile(`(?s)route "shop" \{.*`).
		ReplaceAllLiteralString(s.declaration, "route \"shop\" {\n"+body+"\n}\n}")
}

func withEachDriver(t *testing.T, run func(t *testing.T, driver string)) {
	t.Helper()
	for _, driver := range []string{"proxy", "haproxy"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			run(t, driver)
		})
	}
}

// impatient are customers who send one request after the other, and give up after three seconds.
type impatient struct {
	stop             func()
	served, unserved atomic.Uint64
}

// startImpatient returns when they have got some answers.
func startImpatient(c *harness.Cluster, customers int) *impatient {
	ctx, stop := context.WithTimeout(c.Context(), 10*time.Minute)
	var all sync.WaitGroup
	k := &impatient{stop: func() { stop(); all.Wait() }}
	c.Cleanup(k.stop)

	for range customers {
		all.Go(func() {
			browser := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
			for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
				if _, err := harness.Visit(browser, "http://"+c.Listen); err != nil {
					k.unserved.Add(1)
				} else {
					k.served.Add(1)
				}
			}
		})
	}
	c.Await("the customers are served", func() bool { return k.served.Load() > 30 })
	return k
}

// wantWarning applies a release that must keep the traffic, and end with a warning that has these parts.
func wantWarning(c *harness.Cluster, apply []string, parts ...string) {
	c.Helper()
	out := c.Must(apply...)
	c.Log(out)
	c.MustContain(out, parts...)
	for _, claim := range []string{"✔", "none failed", "no requests"} {
		if strings.Contains(out, claim) {
			c.Errorf("apply says %q:\n%s", claim, out)
		}
	}
}

// followHint runs the command at the end of the newest rollout's warning.
func followHint(c *harness.Cluster) {
	c.Helper()
	r := c.Rollout()
	_, hint, _ := strings.Cut(r.Warning(), ": instar ")
	for command := range strings.SplitSeq(hint, " && instar ") {
		c.Must(strings.Fields(command)...)
	}
	if status := statusAt(c.Listen); status != http.StatusOK {
		c.Fatalf("the status is %d after the hint of %q", status, r.Warning())
	}
}

func TestHangingReleaseIsTakenBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const canary = "rollout {\n strategy = \"canary\"\n step {\n weight = 50\n pause = \"8s\"\n }\n" +
		" step {\n weight = 90\n pause = \"1h\"\n }\n }"
	for name, one := range map[string]struct {
		customers int
		more      string
	}{
		"the defaults": {4, ""},
		"one customer": {1, ""},
		"a canary":     {4, canary},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, shop := shopBehind(t, "proxy", "")
			customers := startImpatient(c, one.customers)
			c.WantExit(1, "revision 1 serves", shop.release(hangs, one.more)...)
			customers.stop()

			r := c.Rollout()
			t.Logf("%d customers got no answer: %s", customers.unserved.Load(), r.Failure.Message)
			if !strings.Contains(r.Failure.Message, "abandoned") || r.Evidence.New.Total() > customers.unserved.Load() {
				t.Errorf("%+v", r.Evidence)
			}
			if gone := r.EndedAt.Sub(r.SwitchedAt); one.more == "" && gone > 30*time.Second {
				t.Errorf("it was gone %s after the switch", gone)
			}
			if status := statusAt(c.Listen); status != http.StatusOK {
				t.Errorf("the status is %d after the rollback", status)
			}
		})
	}
}

func TestDoubtfulReleaseWarnsWithBothNumbers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	withEachDriver(t, func(t *testing.T, driver string) {
		c, shop := shopBehind(t, driver, "")
		startImpatient(c, 2)

		for _, status := range []int{http.StatusNotFound, hangs} {
			wantWarning(c, shop.release(status, shortBake), " served 0 of ", "and revision 1 served ")
			followHint(c)
		}

		// The data plane answers these itself.
		shop.setRoute(fmt.Sprintf("driver = %q\n listen = %q\n allow = [\"192.0.2.0/24\"]", driver, c.Listen))
		wantWarning(c, shop.release(http.StatusOK, shortBake), " declined ", "and revision 1 served ")
		followHint(c)
	})
}

func TestReleaseThatResetsConnectionsIsNoticed(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	withEachDriver(t, func(t *testing.T, driver string) {
		c, shop := shopBehind(t, driver, `protocol = "tcp"`)
		startImpatient(c, 2)
		c.MustContain(c.Must(shop.release(http.StatusOK, shortBake)...), "✔")

		if driver == "haproxy" { // it counts a reset as an error
			c.WantExit(1, "revision 3 failed", shop.release(resets, shortBake)...)
			return
		}
		wantWarning(c, shop.release(resets, shortBake), " declined ", "and revision 2 served ")
	})
}

func TestReleaseThatLocksCustomersOutIsTakenBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, shop := shopBehind(t, "proxy", "")
	startImpatient(c, 2)

	shop.setRoute(fmt.Sprintf("listen = %q\n forward_auth { url = \"http://%s/\" }", c.Listen, sdktest.FreeAddress(t)))
	apply := shop.declare("")
	c.WantExit(1, "revision 2 failed", apply...)
	if status := statusAt(c.Listen); status != http.StatusOK {
		t.Errorf("the status is %d after the rollback", status)
	}
	c.WantExit(2, "! revision 2 has failed at ", "plan", apply[2])
}

func TestGapOfARecreateBlamesNoRelease(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	withEachDriver(t, func(t *testing.T, driver string) {
		c, shop := shopBehind(t, driver, "")
		startImpatient(c, 8)

		out := c.Must(shop.release(http.StatusOK, "rollout {\n strategy = \"recreate\"\n bake = \"3s\"\n }")...)
		if r := c.Rollout(); r.Result() != core.ResultGood || r.Evidence.New.Errors > 0 {
			t.Errorf("%+v\n%s", r.Evidence, out)
		}
	})
}

func TestLimitAppliesToTheSumOfAllRoutes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	shop := newReadmeShop(t, c.Listen)
	addresses := []string{c.Listen, sdktest.FreeAddress(t), sdktest.FreeAddress(t)}
	shop.setRoute(fmt.Sprintf("listen = %q\n }\n route \"b\" { listen = %q }\n route \"c\" {\n listen = %q",
		addresses[0], addresses[1], addresses[2]))
	c.Must(shop.release(http.StatusOK, noBake)...)

	c.Must(append(shop.release(500, "rollout {\n bake = \"1h\"\n max_error_rate = 0.02\n }"), "-detach")...)
	c.Await("the bake", func() bool { return c.Rollout().Phase == core.RolloutBaking })
	for i := range 21 {
		statusAt(addresses[i%3])
	}
	c.WantExit(1, "max_error_rate allows 2 %", "rollout", "watch", "shop/2")

	// The artifact returns with another change.
	_, plan := c.Instar("plan", shop.declare(`env = { GREETING = "hello" }`)[2])
	c.MustContain(plan, "the artifact ", "has failed at ", "instar rollout show shop/2")
}

func TestLastGoodRevisionStaysWarmAndIsTheGoal(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const longBake = `rollout { bake = "1h" }`
	for name, one := range map[string]struct {
		status, requests int // of revisions 2 and 3; and those that 2 gets
		goal             int
	}{
		"both are broken":                {500, 5, 1},
		"2 is overtaken without a trial": {500, 0, 1},
		"both are good":                  {200, 5, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, shop := shopBehind(t, "proxy", "")
			first := c.Serving()

			c.Must(append(shop.release(one.status, longBake), "-detach")...)
			c.Await("the bake", func() bool { return c.Rollout().Phase == core.RolloutBaking })
			for range one.requests {
				statusAt(c.Listen)
			}

			c.Must(append(shop.release(one.status, shortBake), "-detach")...)
			c.Await("the next bake", func() bool { return c.Rollout().Phase >= core.RolloutBaking })
			c.Await("the verdict", func() bool {
				statusAt(c.Listen)
				r := c.Rollout()
				return r.Phase.Done() && !r.WatchesReturn()
			})

			c.MustContain(c.Must("rollback", "shop"), fmt.Sprintf("revision %d serves", one.goal))
			c.MustContain(c.Must("rollback", "shop"), "undone already")
			if status := statusAt(c.Listen); status != http.StatusOK {
				t.Errorf("the status is %d after the rollback", status)
			}
			if one.goal == 1 && !harness.SameKeys(first, c.Serving()) {
				t.Errorf("revision 1 was not warm: %v, then %v", first, c.Serving())
			}
		})
	}
}

func TestResultNamesTheRequestsToADeadNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	first, address := m.Nodes[0], m.Addresses()[0]
	shop := newReadmeShop(t, "")
	shop.declaration = strings.Replace(shop.declaration, "count = 3", "count = 1\n"+harness.OnNode("n3"), 1)
	shop.setRoute(fmt.Sprintf("target = \"edge1\"\n listen = %q", address))
	rollout := func() core.Rollout {
		v, _ := first.API.Rollout(ctx, "shop/2") // without a leader, the test asks again
		return v.Rollout
	}

	for _, more := range []string{noBake, `rollout { bake = "20s" }`} {
		_, err := first.CLI(ctx, append(shop.release(http.StatusOK, more), "-detach")...)
		harness.FailOn(t, err)
		waittest.Until(t, "the switch", func() bool {
			v, err := first.API.Service(ctx, "shop", 0)
			return err == nil && v.Service.Active == shop.versions && !v.Rollout.Rollout.ConfirmedAt.IsZero()
		})
	}
	harness.FailOn(t, m.Hosts.Vanish(ctx, 3))

	browser := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: m.Dial}}
	var customers sync.WaitGroup
	for range 30 {
		customers.Go(func() {
			if _, err := harness.Visit(browser, "http://"+address); err == nil {
				t.Error("a dead node has answered")
			}
		})
	}
	customers.Wait()

	waittest.Until(t, "the numbers of the customers", func() bool {
		e := rollout().Evidence
		return e != nil && e.New.Total() == 30 && e.New.Served() == 0
	})
	out, err := first.CLI(ctx, "rollout", "show", "shop/2")
	if err != nil || !strings.Contains(out, "30 requests") || strings.Contains(out, "none failed") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestProxyThatHangsGivesNoGoodResult(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, shop := shopBehind(t, "proxy", "")
	c.Must(append(shop.release(http.StatusOK, `rollout { bake = "25s" }`), "-detach")...)
	c.Await("the bake", func() bool { return c.Rollout().Phase == core.RolloutBaking })

	proxy := c.DriverPid("traffic_proxy_local")
	harness.FailOn(t, syscall.Kill(proxy, syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(proxy, syscall.SIGCONT) }) // instard may have replaced it
	wantWarning(c, []string{"rollout", "watch", "shop/2"}, "the counts of some traffic targets are missing")
}
