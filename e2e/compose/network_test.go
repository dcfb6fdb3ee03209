package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// networkAnswers is what a neighbour gets from the project, under Compose and under instar. # is the release.
var networkAnswers = map[string]string{
	"8080/tcp/db:5432":                  "app# rows",
	"8080/tcp/store:7001":               "app# store#",
	"8080/tcp/cache:7003":               "app# cache#",
	"8080/udp/cache:7003":               "app# cache#",
	"8080/tcp/cache:7009":               "app# failed",
	"8080/tcp/app:8000":                 "app# app#",
	"8080/tcp/left:7004/tcp/right:7004": "app# west east",
	"8080/tcp/right:7004/tcp/left:7004": "app# east west",
	"8080/tcp/left:7004/tcp/store:7002": "app# west store#",
	"8080/dns/mail.test":                "app# 192.0.2.25",
	"8080/dns/unknown.test":             "app# failed",
	"8081/":                             "failed",
	"5432/":                             "failed",
}

// TestI8NetworkOfAProject runs one project with docker-compose, and then with instar.
func TestI8NetworkOfAProject(t *testing.T) {
	soak.Only(t)
	for _, tc := range []struct {
		name          string
		start         engineStarter
		machines      int
		isEnvironment bool // the services of a release switch together
	}{
		{"oldest-1", dockertest.StartSparing, 1, true},
		{"oldest-3", dockertest.StartSparing, 3, false},
		{"newest-1", dockertest.StartNewest, 1, false},
		{"newest-3", dockertest.StartNewest, 3, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newNetworkSite(t, tc.machines, tc.start)
			s.dockerCompose("up", "-d")
			waittest.For(t, "the answers under Compose", func() error { return s.checkAnswers("1") })
			s.dockerCompose("down")

			s.startInstar()
			s.writeOverlay(tc.isEnvironment)
			plan := s.instar("apply", "-yes", s.project)
			harness.FailOn(t, s.checkAnswers("1"))
			status := s.instar("status")
			s.wantText(status, "shop-admin listens at port http only on its own loopback")
			if tc.isEnvironment {
				s.wantText(plan, "that of shop-cache runs, too")
			}
			if tc.machines > 1 {
				s.wantText(plan, "shop-cache has none")
				s.wantText(status, "shop-left cannot call shop-cache from all its nodes")
			}

			s.checkIsolation()
			s.releaseAndRollBack(tc.isEnvironment)
			s.crash("shop-left", "shop-right", "shop-cache")
			s.checkFirewall()
			s.checkUnreachableRelease()

			for _, n := range s.Nodes { // I9
				harness.FailOn(t, n.Kill())
			}
			harness.FailOn(t, s.checkAnswers("1"))
		})
	}
}

func (s *networkSite) checkAnswers(release string) (err error) {
	for page, answer := range networkAnswers {
		want := strings.ReplaceAll(answer, "#", release)
		if got, cause := s.ask(page); got != want {
			err = errors.Join(err, fmt.Errorf("%s answers %q (%s), want %q", page, got, cause, want))
		}
	}
	return err
}

// writeOverlay puts callers and callees on different nodes, unless they use undeclared ports.
func (s *networkSite) writeOverlay(isEnvironment bool) {
	var text strings.Builder
	if isEnvironment {
		text.WriteString(`environment "shop" { services = ["shop-app", "shop-store", "shop-cache"] }` + "\n")
	}
	if len(s.Nodes) > 1 {
		for service, name := range map[string]string{
			"front": "n1", "db": "n1", "right": "n1", "app": "n2", "cache": "n2", "store": "n3", "left": "n3",
		} {
			fmt.Fprintf(&text, "service \"shop-%s\" {\n%s\n}\n", service, onNode(name))
		}
	}

	if text.Len() > 0 {
		s.write("shop/compose.instar.hcl", text.String())
	}
}

// healthy returns a healthy instance of a service, or the zero value.
func (s *networkSite) healthy(service string) core.InstanceStatus {
	page, err := s.Nodes[0].API.Instances(s.Context(), client.List{Service: service})
	harness.FailOn(s.T, err)
	for _, v := range page.Items {
		if v.Status != nil && v.Status.Healthy && v.Instance.Desired == core.DesiredRun {
			return *v.Status
		}
	}
	return core.InstanceStatus{}
}

// checkIsolation calls the database from the LAN, from the default bridge and from other projects.
func (s *networkSite) checkIsolation() {
	plan := s.instar("apply", "-yes", s.outsider("plain", 8090, ""), s.outsider("other", 8091, `project = "other"`),
		s.outsider("report", 8092, "project = \"report\"\n"+`names = { db = "shop-db" }`))
	s.wantText(plan, "port http is open to other machines at "+s.lab.Address(1))

	db := s.healthy("shop-db")
	_, published, _ := strings.Cut(db.Addresses["tcp-5432"], ":")
	rules := s.shell(1, "nft list ruleset")
	rule := regexp.MustCompile(`(240\.\S+) tcp dport 5432 dnat to (\S+)`).FindStringSubmatch(rules)
	byName, link := rule[1]+":5432", rule[2]
	for _, address := range []string{"db:5432", byName, link} {
		if got, cause := s.ask("8092/tcp/" + address); got != "report rows" {
			s.Errorf("a declared caller gets %q at %s: %s", got, address, cause)
		}
	}

	// The engine's own rules must not hide a missing one.
	s.shell(1, "iptables -I DOCKER-USER -j ACCEPT")
	s.run(s.lab.WrapClient([]string{"ip", "route", "add", "default", "via", s.lab.Address(1)}))
	var calls sync.WaitGroup
	for _, address := range []string{db.IP + ":5432", byName, link, s.lab.Address(1) + ":" + published} {
		calls.Go(func() {
			impatient := *s.neighbour
			impatient.Timeout = 10 * time.Second
			if got, _ := harness.Visit(&impatient, "http://"+address); got == "rows" {
				s.Errorf("the neighbour gets %q at %s", got, address)
			}
		})
		for name, port := range map[string]string{"plain": "8090", "other": "8091"} {
			calls.Go(func() {
				// plain may have the same port at the address in the LAN.
				if got, _ := s.ask(port + "/tcp/" + address); got != name+" failed" && got != name+" plain" {
					s.Errorf("%s gets %q at %s", name, got, address)
				}
			})
		}
	}
	calls.Wait()
	s.shell(1, "iptables -D DOCKER-USER -j ACCEPT")
}

func (s *networkSite) releaseAndRollBack(isEnvironment bool) {
	valid := regexp.MustCompile(`^app[12] (store|cache)[12]$`)
	if isEnvironment {
		valid = regexp.MustCompile(`^(app1 \w+1|app2 \w+2)$`)
	}

	ctx, cancel := context.WithCancel(s.Context())
	var clients sync.WaitGroup
	var served atomic.Int64
	defer clients.Wait()
	defer cancel()
	for _, page := range []string{"8080/tcp/store:7001", "8080/tcp/cache:7003"} {
		clients.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
				if got, cause := s.ask(page); !valid.MatchString(got) {
					s.Errorf("I8: %s answers %q: %s", page, got, cause)
					return
				}
				served.Add(1)
			}
		})
	}

	s.write("shop/.env", "RELEASE=2")
	s.instar("apply", "-yes", s.project)
	waittest.For(s, "the release", func() error { return s.checkAnswers("2") })

	if isEnvironment {
		s.instar("rollback", "-environment", "shop")
	} else {
		s.instar("rollback", "shop-store")
		s.instar("rollback", "shop-cache")
		s.instar("rollback", "shop-app")
	}
	waittest.For(s, "the rollback", func() error { return s.checkAnswers("1") })
	s.Logf("%d requests", served.Load())
}

// crash kills the containers of some services, and waits for their replacements.
func (s *networkSite) crash(services ...string) {
	killed := map[string]bool{"": true}
	for _, engine := range s.engines {
		list, err := engine.API.ContainerList(s.Context(), mobyclient.ContainerListOptions{})
		harness.FailOn(s.T, err)
		for _, c := range list.Items {
			if id := c.Labels["instar.instance"]; regexp.MustCompile(strings.Join(services, "|")).MatchString(id) {
				_, _ = engine.API.ContainerKill(s.Context(), c.ID, mobyclient.ContainerKillOptions{}) // it may have ended
				killed[id] = true
			}
		}
	}

	for _, service := range services {
		waittest.Until(s, "a new instance of "+service, func() bool { return !killed[s.healthy(service).ID] })
	}
	waittest.For(s, "the answers after the crash", func() error { return s.checkAnswers("1") })
}

// checkFirewall closes the first machine to its containers, and opens it with the command of instard check.
func (s *networkSite) checkFirewall() {
	s.shell(1, `nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; policy drop; };
		add rule ip wall in iifname { lo, eth0, docker0 } accept; add rule ip wall in ct state established accept'`)
	command := s.onMachine(1, []string{s.Nodes[0].Binary("instard"), "check", "-config", filepath.Join(s.dir, "n1.hcl")})
	out, _ := exec.Command(command[0], command[1:]...).CombinedOutput() // it fails for problems
	s.wantText(string(out), "blocks the calls and the DNS of projects", "address opens all ports")

	s.shell(1, regexp.MustCompile(`nft insert .*`).FindString(string(out)))
	if got, cause := s.ask("8092/tcp/db:5432/dns/mail.test"); got != "report rows 192.0.2.25" {
		s.Errorf("behind the firewall: %q: %s", got, cause)
	}
	s.shell(1, "nft delete table ip wall")
}

// checkUnreachableRelease checks that allow_loopback does not give the traffic to a broken release (I10).
func (s *networkSite) checkUnreachableRelease() {
	text, err := os.ReadFile(filepath.Join(s.dir, "other.hcl"))
	harness.FailOn(s.T, err)
	broken := strings.NewReplacer(`":80"]`, `"127.0.0.1:80"]`,
		`health "http" { healthy_for = "100ms" }`, `health "tcp" { allow_loopback = true }`).Replace(string(text))
	s.instar("apply", "-yes", "-detach", s.write("other.hcl", broken))

	waittest.Until(s, "the check to fail", func() bool {
		page, err := s.Nodes[0].API.Instances(s.Context(), client.List{Service: "other"})
		return err == nil && slices.ContainsFunc(page.Items, func(v core.InstanceView) bool {
			return v.Status != nil && strings.Contains(v.Status.Unhealthy, "unlike the revision that serves")
		})
	})
}

// Podman gets no bridges. Declared ports work and stay closed, and the plan says what is missing.
func TestProjectWithPodman(t *testing.T) {
	soak.Only(t)
	s := newNetworkSite(t, 1, func(ctx context.Context, _ ...string) (*dockertest.Engine, error) {
		return dockertest.StartPodman(ctx)
	})
	s.startInstar()

	plan := s.instar("apply", "-yes", s.outsider("db", 8090, `project = "shop"`),
		s.outsider("web", 8091, "project = \"shop\"\n"+`names = { db = "db" }`))
	s.wantText(plan, "project shop is not isolated")
	if got, cause := s.ask("8091/tcp/db:80"); got != "web db" {
		t.Errorf("got %q: %s", got, cause)
	}
	s.wantText(s.healthy("db").Addresses["http"], "127.0.0.1:")
}
