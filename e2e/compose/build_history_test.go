package compose

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// writeLayeredProject writes the service lib, and web, which begins with the image of lib. No two builds without a
// cache give the same image.
func (s *site) writeLayeredProject() {
	s.write("compose.yaml", `services:
  web:
    build: {context: ., network: none, args: [WORD]}
    init: true
    ports: ["8080:80"]
  lib:
    build: {context: ., dockerfile: lib.Dockerfile, network: none}
    init: true
    ports: ["8081:80"]
`)
	s.write("lib.Dockerfile", `FROM 127.0.0.1:1/base:1
COPY lib /www/
RUN cat /proc/sys/kernel/random/uuid >/www/build
CMD ["httpd", "-f", "-p", "80", "-h", "/www"]
`)
	s.write("Dockerfile", `FROM scratch AS files
COPY page /
FROM shop-lib
COPY --from=files /page /www/
COPY --from=127.0.0.1:1/tool:1 /www/tool /www/
ARG WORD
RUN echo -n $WORD >/www/word; cat /proc/sys/kernel/random/uuid >/www/build
`)
	s.write("compose.instar.hcl", quickly("shop-web", "")+quickly("shop-lib", ""))
	s.write(".env", "WORD=0")
	s.write("lib", "0")
	s.write("page", "0")
}

// loadVersion loads an image whose page /NAME has a version.
func (l *laptop) loadVersion(name, version string) {
	harness.LoadImage(l.T, l.engine, name+":1", []dockertest.File{harness.ImageFile("www/"+name, version)})
}

// inCheckout moves the laptop to a folder of its own, with the layered project.
func (l *laptop) inCheckout() *laptop {
	own := *l.site
	own.dir = l.TempDir() + "/shop"
	harness.FailOn(l.T, os.Mkdir(own.dir, 0o755))
	l.site = &own

	l.writeLayeredProject()
	l.loadVersion("base", "0")
	l.loadVersion("tool", "0")
	return l
}

// versions has the version of each input of the layered project, by the name of its page.
type versions map[string]string

// developer is a client with the versions that it has.
type developer struct {
	*laptop
	has versions
}

func (d *developer) change(input, version string) {
	if d.has[input] == version {
		return
	}
	d.has[input] = version

	switch input {
	case "base", "tool":
		d.loadVersion(input, version)
	case "word":
		d.write(".env", "WORD="+version)
	default:
		d.write(input, version)
	}
}

// servedBuilds returns what tells the builds of web and lib from all others.
func (s *site) servedBuilds() (web, lib string) {
	address := "http://" + s.engines[0].Address
	return harness.Fetch(s.T, address+":8080/build"), harness.Fetch(s.T, address+":8081/build")
}

// Customers get the files of the last apply, and only a change of a service's inputs releases it.
func TestTwoClientsShareAHistoryOfBuilds(t *testing.T) {
	soak.Only(t)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("RAPID_SEED"), "1"), 10, 64)
	harness.FailOn(t, err)
	seed = cmp.Or(seed, rand.Uint64())
	t.Logf("RAPID_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))

	s := newSiteWith(t, 1, siteOptions{})
	applied := versions{"base": "0", "tool": "0", "word": "0", "lib": "0", "page": "0"}
	team := []*developer{
		{s.newClassicLaptop().inCheckout(), maps.Clone(applied)},
		{s.newCurrentLaptop().inCheckout(), maps.Clone(applied)},
	}
	team[0].run(0, "apply -yes")

	// Each client takes each step once. With so few versions, they also return to earlier ones.
	steps := append(slices.Sorted(maps.Keys(applied)), "prune", "README", "nothing")
	for _, n := range random.Perm(len(team) * len(steps)) {
		d, step := team[n%len(team)], steps[n/len(team)]
		isBehind := random.IntN(5) == 0
		t.Logf("client %d, behind: %t, %s", n%len(team), isBehind, step)
		if !isBehind {
			for input, version := range applied {
				d.change(input, version)
			}
		}

		switch step {
		case "nothing":
		case "prune":
			d.script("docker rmi -f shop-web shop-lib || true; docker image prune -f; docker builder prune -af")
		case "README":
			d.script(`echo more >>README; git init -q; git add README
				git -c user.name=Ann -c user.email=ann@example.com commit -qm words`)
		default:
			had, _ := strconv.Atoi(d.has[step]) // it is a number
			d.change(step, strconv.Itoa((had+1+random.IntN(2))%3))
		}

		isWebNew := !maps.Equal(d.has, applied)
		isLibNew := d.has["base"] != applied["base"] || d.has["lib"] != applied["lib"]
		oldWeb, oldLib := s.servedBuilds()
		if step == "base" || random.IntN(3) == 0 {
			d.run(map[bool]int{true: planHasChanges}[isWebNew], "plan")
		}
		out := d.run(0, "apply -yes")
		applied = maps.Clone(d.has)

		for input, version := range applied {
			s.wantPage("/"+input, version)
		}
		web, lib := s.servedBuilds()
		got := fmt.Sprint(web != oldWeb, lib != oldLib, !strings.Contains(out, "nothing to change"))
		if want := fmt.Sprint(isWebNew, isLibNew, isWebNew); got != want {
			t.Fatalf("web is new, lib is new, the apply has changes: %s, want %s", got, want)
		}
	}

	for _, d := range team {
		if names := d.script("docker images"); strings.Contains(names, "instar-build") {
			t.Errorf("temporary names are left:\n%s", names)
		}
	}
}

// planHasChanges is an exit code.
const planHasChanges = 2
