package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/sdktest"
)

// readmeShop is the service of the README. Each of its versions passes the health check.
type readmeShop struct {
	*testing.T
	dir, declaration string
	versions         int
}

func newReadmeShop(t *testing.T, listen string) *readmeShop {
	t.Helper()
	readme, err := os.ReadFile(filepath.Join(harness.Built.Repository, "README.md"))
	harness.FailOn(t, err)
	declaration := regexp.MustCompile(`(?s)service "shop" \{.*?\n\}`).FindString(string(readme))

	s := &readmeShop{T: t, dir: t.TempDir(), declaration: strings.Replace(declaration, ":8080", listen, 1)}
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/mirror", s.dir+"/shop/mirror"))
	return s
}

// release builds a version that answers with a status, and returns the command that applies it with more blocks.
func (s *readmeShop) release(status int, more string) []string {
	s.versions++
	script := fmt.Sprintf("#!/bin/sh\n# version %d\nexec ./mirror -status %d \"$@\"\n", s.versions, status)
	harness.FailOn(s.T, os.WriteFile(s.dir+"/shop/shop", []byte(script), 0o755))
	return s.declare(more)
}

func (s *readmeShop) declare(more string) []string {
	file := filepath.Join(s.dir, "shop.hcl")
	harness.FailOn(s.T, os.WriteFile(file, []byte(strings.TrimSuffix(s.declaration, "}")+more+"\n}\n"), 0o600))
	return []string{"apply", "-yes", file}
}

func statusAt(address string) int {
	response, err := (&http.Client{Timeout: time.Minute}).Get("http://" + address)
	if err != nil {
		return 0
	}
	_ = response.Body.Close()
	return response.StatusCode
}

// visitDuring sends 20 requests a second while a command runs, and returns how many have failed.
func visitDuring(command func(), addresses ...string) (failed uint64) {
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Minute)
	defer stop()
	result := make(chan uint64, 1)
	go func() {
		tick, failed := time.Tick(50*time.Millisecond), uint64(0)
		for i := 0; ctx.Err() == nil; i++ {
			if statusAt(addresses[i%len(addresses)]) != http.StatusOK {
				failed++
			}
			<-tick
		}
		result <- failed
	}()

	command()
	stop()
	return <-result
}

const noBake = `rollout { bake = "0s" }`

func TestBrokenReleaseIsTakenBackWithTheDefaults(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for _, driver := range []string{"proxy", "haproxy"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			var c *harness.Cluster
			if driver == "haproxy" {
				c, _ = harness.HAProxyCluster(t)
			} else {
				c = harness.NewCluster(t)
			}
			shop := newReadmeShop(t, c.Listen)
			if driver == "haproxy" {
				shop.declaration = regexp.MustCompile(`\{ (listen = .*) \}`).
					ReplaceAllString(shop.declaration, "{\n driver = \"haproxy\"\n $1\n}")
			}
			c.MustContain(c.Must(shop.release(200, `rollout { bake = "1s" }`)...), "answered no requests")

			for _, more := range []string{
				"",
				"rollout {\n strategy = \"canary\"\n step {\n weight = 50\n pause = \"2m\"\n }\n }",
				`rollout { strategy = "rolling" }`,
			} {
				failed := visitDuring(func() { c.WantExit(1, "revision 1 serves", shop.release(500, more)...) }, c.Listen)
				r := c.Rollout()
				t.Logf("the customer saw %d errors; evidence %+v: %s", failed, r.Evidence, r.Failure.Message)
				if counted := r.Evidence.New.Errors; counted < 10 || counted > failed {
					t.Errorf("%d errors are counted, and the customer saw %d", counted, failed)
				}
				if more == "" && failed > 10*20 {
					t.Errorf("the customer saw %d errors, which is more than the requests of 10 s", failed)
				}
				c.Await("the old revision serves alone", func() bool { return len(c.Instances()) == 3 })
				if status := statusAt(c.Listen); status != http.StatusOK {
					t.Errorf("the status is %d after the rollback", status)
				}
			}
		})
	}
}

// bakeWith applies a release whose bake only an operator can end in time, and sends it exactly 30 requests.
func bakeWith(c *harness.Cluster, apply []string) {
	c.Helper()
	c.Must(append(apply, "-detach")...)
	c.Await("the bake", func() bool { return c.Rollout().Phase == core.RolloutBaking })
	for range 30 {
		statusAt(c.Listen)
	}
}

func TestBrokenReleaseStaysWhereARollbackCouldHurt(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const longBake = "\nrollout { bake = \"1h\" }"
	c := harness.NewCluster(t)
	shop := newReadmeShop(t, c.Listen)
	c.Must(shop.release(200, noBake)...)
	limited := c.LimitedClient("team", "shop")

	// The line that turns the rule off causes no release.
	off := shop.declare("rollout {\n bake = \"0s\"\n max_error_rate = 0\n }")
	c.MustContain(c.Must(off...), "max_error_rate")
	c.MustContain(c.Must(off...), "nothing to change")
	c.MustContain(c.Must("export", "shop"), "max_error_rate")
	if svc := c.Service().Service; svc.Rollouts != 1 || svc.Revisions != 1 {
		t.Fatalf("a release has begun: %+v", svc)
	}

	for _, stays := range []struct{ why, more string }{
		{"to roll back", "rollout {\n bake = \"1h\"\n max_error_rate = 0\n }"},
		{"task migrate", "task \"migrate\" {\n when = \"before_start\"\n command = [\"/bin/true\"]\n }" + longBake},
		{"volume shop/data", "volume \"data\" {\n path = \"data\"\n shared = true\n }" + longBake},
	} {
		bakeWith(c, shop.release(500, stays.more))
		c.AwaitOutput(stays.why, "rollout", "show", fmt.Sprint("shop/", c.Rollout().Number))
		warning := c.Rollout().Evidence.Warning
		c.AwaitOutput(warning, "events", "-o", "json")
		if status := statusAt(c.Listen); status != http.StatusInternalServerError {
			t.Fatalf("%s: the status is %d", stays.why, status)
		}

		_, hint, _ := strings.Cut(warning, ": instar ")
		if out, err := limited(strings.Fields(hint)...); err != nil || statusAt(c.Listen) != http.StatusOK {
			t.Fatalf("the hint of %q does not help: %v\n%s", warning, err, out)
		}
	}
}

func TestReleasesDuringAnOutageEndWithTheirEvidence(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const bake = `rollout { bake = "10s" }`
	c := harness.NewCluster(t)
	shop := newReadmeShop(t, c.Listen)
	c.Must(shop.release(500, noBake)...)
	for range 30 {
		statusAt(c.Listen)
	}

	bakeWith(c, shop.release(500, bake))
	c.WantExit(0, "revision 2 failed 30 of 30 requests, and revision 1 failed 30 of 30", "rollout", "watch", "shop/2")

	bakeWith(c, shop.release(200, bake))
	c.WantExit(0, "revision 3 answered 30 requests, and none failed", "rollout", "watch", "shop/3")
}

func TestBrokenReleaseOfAnEnvironmentIsTakenBackBesideADeadNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) { o.Member = `node_grace = "5s"` })
	addresses := []string{sdktest.FreeAddress(t), sdktest.FreeAddress(t)}
	shop := newReadmeShop(t, "")
	routes := ""
	for i, address := range addresses {
		routes += fmt.Sprintf("route \"web%d\" {\n target = \"edge%d\"\n listen = %q\n }\n", i+1, i+1, address)
	}
	service := regexp.MustCompile(`route .*`).ReplaceAllString(shop.declaration, routes)
	other := regexp.MustCompile(`route .*`).ReplaceAllString(shop.declaration, noBake)
	shop.declaration = "environment \"site\" { services = [\"shop\", \"worker\"] }\n" +
		strings.Replace(other, `"shop"`, `"worker"`, 1) + "\n" + service

	first := m.Nodes[0]
	harness.FailOn(t, m.Nodes[2].Kill())
	if out, err := first.CLI(ctx, shop.release(200, noBake)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	visitDuring(func() {
		out, err := first.CLI(ctx, shop.release(500, "")...)
		if err == nil || !strings.Contains(out+err.Error(), "service worker: revision 1 serves") {
			t.Errorf("%v\n%s", err, out)
		}
	}, addresses...)
	for _, address := range addresses {
		if status := statusAt(address); status != http.StatusOK {
			t.Errorf("the status at %s is %d", address, status)
		}
	}
}

// pusher returns a function that commits the shop with a status and more blocks.
func (s *readmeShop) pusher(server *gittest.Server) func(status int, more string) {
	// A repository has no artifacts, so the users of the instances run the program where it is.
	harness.FailOn(s.T, os.Chmod(filepath.Dir(s.dir), 0o755))
	return func(status int, more string) {
		text := strings.NewReplacer(
			`artifact { source = "./shop" }`, more,
			`["./shop",`, fmt.Sprintf(`[%q, "-status=%d",`, s.dir+"/shop/mirror", status),
		).Replace(s.declaration)
		server.Push("Release the shop", gittest.Files{"shop.hcl": text})
	}
}

func followSource(c *harness.Cluster, server *gittest.Server) {
	c.Helper()
	c.SetSecretValue("git-token", gittest.Token)
	c.Must("source", "apply", "-yes", harness.DeclarationFile(c.T, fmt.Sprintf(
		"source \"git\" \"infra\" {\n url = %q\n ca = %q\n credentials = \"git-token\"\n }", server.URL, server.CA)))
}

func TestBrokenCommitIsTakenBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, server := harness.NewCluster(t), gittest.New(t)
	push := newReadmeShop(t, c.Listen).pusher(server)
	push(200, noBake)
	followSource(c, server)

	push(500, "")
	visitDuring(func() { c.WantExit(1, "revision 2 failed", "source", "sync", "infra") }, c.Listen)
	if status := statusAt(c.Listen); status != http.StatusOK {
		t.Errorf("the status is %d after the rollback", status)
	}
}

func TestBrokenPatchIsTakenBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	shop := newReadmeShop(t, c.Listen)
	c.Must(shop.release(200, `rollout { max_age = "1m" }`)...)

	shop.release(500, "") // instar finds the new build by itself, when the instances are too old
	visitDuring(func() {
		c.Await("the patch begins", func() bool { return c.Rollout().To == 2 })
		c.WantExit(1, "revision 2 failed", "rollout", "watch", "shop/2")
	}, c.Listen)
	if status := statusAt(c.Listen); status != http.StatusOK {
		t.Errorf("the status is %d after the rollback", status)
	}
}
