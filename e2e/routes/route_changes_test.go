package routes

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/randomroutes"
	"github.com/instarhq/instar/e2e/soak"
)

// The settings of a rollout block.
const (
	briefCanary   = "strategy = \"canary\"\nstep {\nweight = 50\npause = \"1s\"\n}"
	endlessCanary = "strategy = \"canary\"\nstep {\nweight = 10\npause = \"1h\"\n}"
)

// withRoutes declares a service that answers with its name and a version.
func (d *frontDoor) withRoutes(name string, version int, set randomroutes.Set, rollout string) string {
	service := harness.Greeter(name, fmt.Sprintf("env = { NAME = %q, VERSION = \"%d\" }\n%s",
		name, version, set.HCL(d.driver, d.Listen)))
	return strings.Replace(service, `{ bake = "0s" }`, "{\nbake = \"0s\"\n"+rollout+"\n}", 1)
}

// visit is like get, but follows no redirect, and can ask for the preview.
func (d *frontDoor) visit(peer, host, path string, preview bool) string {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(peer)}}
	transport := &http.Transport{
		DisableKeepAlives: true, DialContext: dialer.DialContext, ResponseHeaderTimeout: harness.Patience,
	}
	req, _ := http.NewRequestWithContext(d.Context(), http.MethodGet, "http://"+d.Listen+path, http.NoBody)
	req.Host = host
	if preview {
		req.Header.Set("Instar-Preview", "next")
	}

	res, err := transport.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	body, _ := io.ReadAll(res.Body) // a part of it is no expected answer
	return fmt.Sprint(res.StatusCode, " ", string(body))
}

// checkDuring sends all kinds of requests while something changes the routes between two versions.
func (d *frontDoor) checkDuring(sets map[int]randomroutes.Set, from, to int, change func()) {
	check := func(peer, host, path string, preview bool) {
		got := d.visit(peer, host, path, preview)
		version, _ := strconv.Atoi(strings.TrimPrefix(got, "200 web "))
		isExposed := peer == doorStranger && sets[version].Guards(host, path)
		mustServe := sets[from].Status(peer, host, path) == 200 && sets[to].Status(peer, host, path) == 200
		if isExposed || mustServe && version == 0 && host != "next.example" {
			d.Errorf("%s%s from %s (preview: %t): %q\n%d: %+v\n%d: %+v",
				host, path, peer, preview, got, from, sets[from], to, sets[to])
		}
	}

	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(d.Context())
	defer stop()
	for _, host := range append([]string{"next.example"}, randomroutes.Hosts...) {
		for _, path := range randomroutes.Paths {
			clients.Go(func() {
				for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil && !d.Failed(); <-pace {
					check(doorOffice, host, path, false)
					check(doorStranger, host, path, false)
					check(doorStranger, host, path, true)
				}
			})
		}
	}
	change()
}

// A request that a revision guards never reaches that revision, and one that is served before and after a change of the
// routes is served in between (I8).
func TestRandomRoutesKeepGuardsAndRequests(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	seed, err := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	if err == nil && seed == 0 {
		seed = rand.Uint64()
	}
	t.Log("seed", seed)

	eachFrontDoor(t, func(d *frontDoor) {
		const environment = "environment \"shop\" {\nservices = [\"web\"]\npreview { host = \"next.example\" }\n}\n"
		random, sets := rand.New(rand.NewPCG(seed, 0)), map[int]randomroutes.Set{}
		rollouts := []string{"", briefCanary, `strategy = "rolling"`}
		if d.driver == "proxy" {
			rollouts = append(rollouts, `strategy = "recreate"`)
		}

		for version := 1; version <= 18 && !d.Failed(); version++ {
			sets[version] = sets[version-1].Next(random, version >= 12)
			declared := d.withRoutes("web", version, sets[version], rollouts[version%len(rollouts)])
			if version > 12 {
				declared = environment + d.withRoutes("web", version, sets[version], rollouts[version%2])
			}

			d.checkDuring(sets, version-1, version, func() {
				d.ApplyDeclarations(declared)
				if version%5 == 0 && version < 12 {
					d.Must("rollback", "web", "-yes")
					d.ApplyDeclarations(declared)
				}
			})
			d.wantDeclared(sets[version])
			if version > 12 {
				d.wantGuardedCopy(sets[version], version > 13)
			}
		}
	})
}

func (d *frontDoor) wantDeclared(set randomroutes.Set) {
	for _, host := range randomroutes.Hosts {
		for _, path := range randomroutes.Paths {
			got, want := d.visit(doorStranger, host, path, false), set.Status(doorStranger, host, path)
			if !strings.HasPrefix(got, strconv.Itoa(want)) {
				d.Errorf("%s%s: %q, want %d of %+v", host, path, got, want, set)
			}
		}
	}
}

func (d *frontDoor) wantGuardedCopy(set randomroutes.Set, exists bool) {
	d.Must("environment", "copy", "shop", "-as", "rv", "-yes", fmt.Sprint("-update=", exists))
	for host, original := range randomroutes.CopyHosts("rv") {
		for _, path := range randomroutes.Paths {
			// A route of the original for any host also gets requests for the hosts of the copy.
			isGuarded := set.Guards(original, path) && set.Status(doorStranger, host, path) != 200
			if got := d.visit(doorStranger, host, path, false); isGuarded && strings.HasPrefix(got, "200") {
				d.Errorf("%s%s is open in the copy of %+v", host, path, set)
			}
		}
	}
}

func TestCopyGuardsEachOfItsHosts(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		hosts := []string{"shop.example", "www.shop.example"}
		d.ApplyDeclarations("environment \"shop\" { services = [\"web\"] }\n" + d.withRoutes("web", 1, randomroutes.Set{
			{Name: "site", Hosts: hosts, Redirects: true}, {Name: "admin", Hosts: hosts, Path: "/admin", IsGuarded: true},
		}, `smoke { route = "admin" }`))
		d.Must("environment", "copy", "shop", "-as", "rv", "-yes")
		d.want(doorStranger, "rv.www.shop.example/", "200")
		d.want(doorStranger, "rv.www.shop.example/admin", "403")
		d.want(doorOffice, "rv.www.shop.example/admin", "200")
	})
}

func TestNewRouteWaitsWithItsRollout(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		block := func(name, path string) randomroutes.Block {
			return randomroutes.Block{Name: name, Path: path, Hosts: []string{""}}
		}
		begin := func(service string, version int, set randomroutes.Set, rollout string, phase core.RolloutPhase) {
			d.Must("apply", "-yes", "-detach", harness.DeclarationFile(d.T, d.withRoutes(service, version, set, rollout)))
			d.Await("the rollout waits", func() bool {
				view, err := d.Node.API.Service(d.Context(), service, 0)
				return err == nil && view.Rollout != nil && view.Rollout.Rollout.Phase == phase
			})
		}
		both := randomroutes.Set{block("site", "/"), block("login", "/login")}
		d.ApplyDeclarations(d.withRoutes("web", 1, both[:1], ""))

		begin("web", 2, both, "approval {}\nsmoke { route = \"login\" }", core.RolloutApproving)
		d.want(doorStranger, "localhost/login", "200 web 1")
		d.MustContain(d.visit(doorStranger, "localhost", "/login", true), "200 web 2")

		begin("blog", 1, randomroutes.Set{block("blog", "/blog")}, "approval {}", core.RolloutApproving)
		d.want(doorStranger, "localhost/blog", "200 web 1")

		begin("web", 3, both, endlessCanary, core.RolloutCanary)
		d.Await("the canary answers", func() bool { return d.visit(doorOffice, "localhost", "/login", false) == "200 web 3" })
		answers := map[string]int{}
		for range 300 {
			answers[d.visit(doorOffice, "localhost", "/login", false)]++
		}
		if len(answers) != 2 || answers["200 web 1"] < 225 {
			d.Errorf("a canary of 10 %%: %v", answers)
		}
	})
}

func TestRoutePlansWarnAndRedirectsEnd(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachFrontDoor(t, func(d *frontDoor) {
		plan := func(declared string) string {
			_, out := d.Instar("plan", harness.DeclarationFile(d.T, declared))
			return strings.Join(strings.Fields(out), " ")
		}
		d.MustContain(plan(d.withRoutes("web", 1, randomroutes.Set{
			{Name: "site", Hosts: []string{"a.example"}}, {Name: "admin", Hosts: []string{""}, Path: "/admin", IsGuarded: true},
		}, "")), "the guard of route admin does not protect a.example/admin")
		d.MustContain(plan(d.declared("hosts = ["+strings.Repeat(`"a",`, 100_000)+"]")), "at most 100 hosts")

		d.SetSecretValue("users", strings.Replace(annsLine(d.T, "one"), "$04$", "$12$", 1),
			"web")
		out := plan(d.declared(`basic_auth { secret = "users" }`))
		if strings.Contains(out, "cost 12") != (d.driver == "haproxy") {
			d.Errorf("the plan for expensive hashes: %s", out)
		}

		d.ApplyDeclarations(d.declared("redirect {\npath = \"/\"\nexact = true\nto = \"/dashboard\"\n}"))
		d.MustContain(d.visit(doorOffice, "localhost", "/", false), "308")
		d.want(doorOffice, "localhost/", "200")
		d.MustContain(d.Must("export", "web"), "exact")
	})
}
