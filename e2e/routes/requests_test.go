package routes

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// mirrorService builds e2e/apps/mirror. The result applies it with a flag, a route, and more attributes and blocks.
func mirrorService(c *harness.Cluster) func(flag, more string, options ...string) {
	artifact := filepath.Join(c.Dir, "mirror")
	harness.FailOn(c.T,
		node.BuildPackage(c.Context(), harness.Built.Repository, "./e2e/apps/mirror", filepath.Join(artifact, "mirror")))
	return func(flag, more string, options ...string) {
		c.Helper()
		c.Must(append([]string{"apply", "-yes", harness.DeclarationFile(c.T, fmt.Sprintf(`service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./mirror", "-listen", "127.0.0.1:${port.http}", %q] }
  port "http" {}
  health "http" {
    interval    = "100ms"
    timeout     = "1m"
    healthy_for = "1ms"
  }
  route "shop" { listen = %q }
  %s
}`, artifact, flag, c.Listen, more))}, options...)...)
	}
}

func TestServerWithOnlyHTTP2Serves(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	mirrorService(c)("-http1=false", `rollout { bake = "0s" }`)
	if got, err := harness.AskMarket(&http.Client{}, "http://"+c.Listen, nil); err != nil ||
		!strings.HasPrefix(got, "client") {
		t.Errorf("the answer is %q, %v", got, err)
	}
}

func TestClientCannotChooseItsRealIP(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	mirrorService(c)("-http1", `rollout { bake = "0s" }`)
	got, err := harness.AskMarket(&http.Client{}, "http://"+c.Listen, func(r *http.Request) {
		r.Header.Set("X-Real-Ip", "192.0.2.1")
	})
	if err != nil || !strings.HasPrefix(got, "client 127.") {
		t.Errorf("the instance sees the %s, %v", got, err)
	}
}

func TestCanaryWithFailingGRPCCallsIsRolledBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const canary = `rollout {
    strategy       = "canary"
    bake           = "0s"
    max_error_rate = 0.1
    step {
      weight = 50
      pause  = "manual"
    }
  }`
	c := harness.NewCluster(t)
	apply := mirrorService(c)
	apply("-grpc-status=0", canary)
	apply("-grpc-status=13", canary, "-detach")
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	c.Await("the calls with the status 13 end the canary", func() bool {
		for range 10 {
			response, err := (&http.Client{Transport: transport}).Post("http://"+c.Listen+"/shop.Shop/Buy",
				"application/grpc", http.NoBody)
			harness.FailOn(t, err)
			harness.FailOn(t, response.Body.Close())
		}
		return c.Rollout().Phase.Over()
	})
	if r := c.Rollout(); r.Phase == core.RolloutSucceeded || r.Failure == nil ||
		!strings.Contains(r.Failure.Message, "%") {
		t.Errorf("the rollout is %s, not for its error rate: %+v", r.Phase, r.Failure)
	}
}

// In a period without instances, no request can start one. So none waits.
func TestScheduleWithoutInstancesRefusesRequestsAtOnce(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, now := harness.NewCluster(t), time.Now().UTC()
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("shop", fmt.Sprintf(`route "shop" { listen = %q }
  scale {
    min = 0
    max = 2
    target "requests" { value = 100 }
    schedule "closed" {
      from = "%s 00:00"
      to   = "%s 00:00"
      zone = "UTC"
      max  = 0
    }
  }`, c.Listen, now.AddDate(0, 0, -1).Format("Mon"), now.AddDate(0, 0, 2).Format("Mon")))))
	c.Await("a request gets the status 503 without the wait of a minute", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := harness.AskMarket(&http.Client{}, "http://"+c.Listen, func(r *http.Request) { *r = *r.WithContext(ctx) })
		return err != nil && strings.HasPrefix(err.Error(), "503") && len(c.Instances()) == 0
	})
}
