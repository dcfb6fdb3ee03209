package drivers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// newDerivingLaptop is newLaptop with the scanner, and with a derive block on each node.
func newDerivingLaptop(t *testing.T, block string, change func(*node.ClusterOptions)) *laptop {
	bin := t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	if _, err := os.Stat(filepath.Join(bin, "instar-scanner")); err != nil {
		harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, bin))
	}

	// Each node would scan this whole machine, which takes much longer than an image.
	block += fmt.Sprintf("maintenance { root = %q }\n", t.TempDir())
	return newLaptop(t, func(o *node.ClusterOptions) {
		change(o)
		targets := o.NodeConfig
		o.Bin, o.NodeConfig = bin, func(i int) string { return targets(i) + block }
	})
}

// startDistro returns a site with the image job, which sleeps, and the derive block for its mirror.
func startDistro(t *testing.T) (site *distro.Site, block string) {
	site, err := distro.Start(t.Context())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, site.Stop()) })
	harness.FailOn(t, site.Build(t.Context(), "instar.invalid/job", "FROM "+distro.Image,
		`CMD ["sh", "-c", "trap exit TERM; sleep 3600 & wait"]`))

	// The engines of startEngines have no NAT.
	return site, fmt.Sprintf("derive \"docker\" {\nenv = { APT_SOURCES = %q, DOCKER_NETWORK = \"host\" }\n}\n",
		site.Sources())
}

func (l *laptop) learnOfDistro() {
	l.write("advisory.json", distro.Advisory)
	l.run(0, "advisories import advisory.json")
	l.awaitOutput("vulnerabilities", distro.Vulnerability)
}

var patchID = regexp.MustCompile(`patch ([0-9a-f]{8})`)

// A signed image of a registry is derived while the leader dies. Then the registry and the mirror are lost, and the
// service is rolled back, failed over, and restored on an empty machine.
func TestDerivedImageOutlivesItsSite(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	site, block := startDistro(t)
	all := startEngines(t, 4)
	engines, empty := all[:3], all[3]
	registry, err := site.Engine.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, registry.Stop()) })
	name, err := registry.Push(t.Context(), site.Engine, "instar.invalid/job", "job:1")
	harness.FailOn(t, err)

	l := newDerivingLaptop(t, block, withEngines(engines...))
	key := l.requireSignatures()
	l.declare(name, runsImage+"\npatch { derive = true }")
	parent := regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindString(l.run(1, "plan job.hcl", "is not signed"))
	harness.FailOn(t, registry.SignBundled(t.Context(), key, "job", parent))
	l.run(0, "apply -yes job.hcl")
	l.learnOfDistro()
	l.run(1, "patch run -yes job", "the mirror offers no upgrade of libgreeting")

	harness.FailOn(t, site.Publish(t.Context(), "2"))
	id := l.killLeaderWhileItDerives(site, engines)
	l.awaitOutput("patch show "+id, "with derived = true in the rule")
	l.write("policy.hcl", strings.Replace(harness.SignedPolicy, "keys =", "derived = true\nkeys =", 1))
	l.run(0, "policy apply -yes policy.hcl")
	l.awaitOutput("patch show "+id, "patched")
	l.awaitVersions("2", engines...)
	l.run(0, "plan job.hcl", "it was patched and keeps")
	l.run(0, "export job", "derive = true")

	const change = "libgreeting 1 → 2"
	l.run(0, "patch show "+id, parent, change)
	l.run(0, "patch report "+distro.Vulnerability+" -out report.html")
	l.run(0, "report verify report.html")
	harness.ScriptIn(t, l.dir, "grep -q '"+change+"' report.html && grep -q "+parent+" report.html")

	l.awaitCopies(2, l.Names...)
	harness.FailOn(t, registry.Stop())
	harness.FailOn(t, os.RemoveAll(site.Dir))
	l.run(1, "rollback job -yes", "patched-away")
	l.run(0, "policy except patched-away job -for 1h -reason test")
	l.run(0, "rollback job -yes")
	l.awaitVersions("1", engines...)
	for _, e := range engines {
		l.atEngine(e, "docker system prune --all --force")
	}
	l.run(0, "rollback job -yes -to 2")
	l.awaitVersions("2", engines...)

	repository, password := harness.ResticPlace(t)
	l.run(0, "backup init "+repository+" -password-file "+password)
	l.run(0, "backup create")
	home := slices.IndexFunc(engines, func(e *dockertest.Engine) bool { return l.atEngine(e, "docker ps -q") != "" })
	harness.FailOn(t, l.Nodes[home].Kill())
	l.awaitVersions("2", slices.Concat(engines[:home], engines[home+1:])...)

	harness.FailOn(t, l.Teardown(t.Context()))
	l = newLaptop(t, withEngines(empty))
	harness.FailOn(t, l.Nodes[0].Teardown(t.Context())) // it has begun a cluster
	harness.FailOn(t, os.RemoveAll(l.Nodes[0].DataDir()))
	harness.FailOn(t, l.Nodes[0].StartAgain(t.Context()))
	l.run(0, "backup restore -all -yes -repository "+repository+" -password-file "+password)
	l.awaitVersions("2", empty)
	l.awaitCopies(2, "n1")
}

// killLeaderWhileItDerives returns the id of the patch. The dead leader must leave no container.
func (l *laptop) killLeaderWhileItDerives(site *distro.Site, engines []*dockertest.Engine) string {
	site.Pause.Lock()
	defer site.Pause.Unlock()
	id := patchID.FindStringSubmatch(l.run(0, "patch run -yes -detach job"))[1]
	derives := func(e *dockertest.Engine) bool { return l.atEngine(e, "docker ps -aq -f name=instar.derive") != "" }

	var leader int
	waittest.Until(l, "the leader derives", func() bool {
		leader = slices.IndexFunc(engines, derives)
		return leader >= 0
	})
	harness.FailOn(l.T, l.Nodes[leader].Kill())
	waittest.Until(l, "its container is gone", func() bool { return !derives(engines[leader]) })

	_, err := l.Leader(l.Context(), l.Names[leader])
	harness.FailOn(l.T, err)
	harness.FailOn(l.T, l.Nodes[leader].StartAgain(l.Context()))
	return id
}

// The command of the manual upgrades a library in an uploaded folder, with npm.
func TestCommandOfTheManualDerives(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	page, err := os.ReadFile("../docs/operation/derived-images.md")
	harness.FailOn(t, err)
	dir := t.TempDir()
	script := regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1]
	harness.FailOn(t, os.WriteFile(dir+"/derive-npm", script, 0o755))

	registry := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(registry.Close)
	const library = `"name": "minimist", "version": "1.2.6"`
	harness.ScriptIn(t, dir, `mkdir package; echo '{`+library+`}' >package/package.json; tar -czf new.tgz package
		echo '{"name": "minimist", "versions": {"1.2.6": {`+library+`,
			"dist": {"tarball": "`+registry.URL+`/new.tgz"}}}}' >minimist`)

	block := fmt.Sprintf("derive \"process\" {\ncommand = [%q]\nenv = { npm_config_registry = %q }\n}\n",
		dir+"/derive-npm", registry.URL)
	l := newDerivingLaptop(t, block, func(o *node.ClusterOptions) { o.Voters, o.Workers = 1, 1 })
	l.write("app/run", sleepingScript)
	l.write("app/package.json", `{"dependencies": {"minimist": "^1.2.5"}}`)
	l.write("app/node_modules/minimist/package.json", `{"name": "minimist", "version": "1.2.5"}`)
	l.declare("./app", runsScript+"\ncount = 2")
	l.run(0, "apply -yes job.hcl")
	l.run(0, "advisories import "+harness.Built.Repository+"/plugins/scanner/cmd/instar-scanner/testdata/records")
	l.awaitOutput("vulnerabilities", "CVE-2021-44906")

	const change = "minimist 1.2.5 → 1.2.6"
	l.run(1, "patch run -yes job", "was uploaded")
	id := patchID.FindStringSubmatch(l.run(0, "patch plan -derive job", change))[1]
	l.run(0, "patch run -yes "+id, "patched")
	l.run(0, "events", change)
	l.run(0, "plan job.hcl", "it was patched and keeps")

	exported, err := l.command("export job").Output()
	harness.FailOn(t, err)
	l.write("exported.hcl", string(exported))
	l.run(0, "plan exported.hcl")
	l.write("app/new", "feature")
	l.run(2, "plan job.hcl", "this drops the packages", change)
}

// A compose project is patched by itself. Its unchanged file keeps the patch, until the source has a fixed image.
func TestComposeProjectIsDerivedAndReturns(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	site, block := startDistro(t)
	harness.FailOn(t, site.Publish(t.Context(), "2"))
	name := startDenyingRegistry(t, site.Engine) + "/job"
	harness.FailOn(t, site.Build(t.Context(), name, "FROM instar.invalid/job"))

	l := newDerivingLaptop(t, block, func(o *node.ClusterOptions) {
		withEngines(site.Engine)(o)
		o.Wrap = func(_ int, command []string) []string { // a project needs the node on the machine of its engine
			return append([]string{"nsenter", "--net=" + site.Engine.Namespace()}, command...)
		}
	})
	l.write("compose.yaml", "name: shop\nservices:\n  job: {image: '"+name+"', restart: always}\n")
	l.write("compose.instar.hcl", `service "shop-job" {
  patch {
    auto   = "high"
    derive = true
  }
  rollout {
    bake              = "0s"
    keep_previous     = "0s"
    progress_deadline = "2m"
  }
}`)
	l.run(0, "apply -yes compose.yaml")
	l.learnOfDistro()
	l.awaitOutput("events", distro.Vulnerability+" is gone")
	l.run(0, "plan compose.yaml", "it was patched and keeps")
	l.run(0, "apply -yes compose.yaml")
	l.awaitVersions("2", site.Engine)
	l.run(0, "patch run -yes", "it keeps its derived artifact")

	harness.FailOn(t, site.Publish(t.Context(), "3"))
	harness.FailOn(t, site.Build(t.Context(), name, "FROM "+name, "COPY package.deb /",
		"RUN dpkg -i /package.deb && rm /package.deb"))
	l.run(0, "patch run -yes", "patched")
	l.awaitVersions("3", site.Engine)
	l.run(0, "plan compose.yaml")
}

// The program of an image ends with the upgraded package. Its old container stays.
func TestDerivedImageThatIsWorseIsRolledBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	site, block := startDistro(t)
	harness.FailOn(t, site.Publish(t.Context(), "2"))
	name := startDenyingRegistry(t, site.Engine) + "/job"
	harness.FailOn(t, site.Build(t.Context(), name, "FROM instar.invalid/job",
		`CMD ["sh", "-ec", "grep -qx 1 /version; trap exit TERM; sleep 3600 & wait"]`))

	l := newDerivingLaptop(t, block, withEngines(site.Engine))
	l.declare(name, runsImage)
	harness.ScriptIn(t, l.dir, `sed -i '/rollout {/a progress_deadline = "2m"' job.hcl`) // it gives up sooner
	l.run(0, "apply -yes job.hcl")
	serving := l.atEngine(site.Engine, "docker ps -q")
	l.learnOfDistro()

	l.run(1, "patch run -derive -yes job", "rolled back")
	l.awaitVersions("1", site.Engine)
	if now := l.atEngine(site.Engine, "docker ps -q"); now != serving {
		t.Errorf("container %s has replaced %s", now, serving)
	}
	l.run(0, "vulnerabilities", "service job is still vulnerable")
	l.run(0, "vulnerabilities decisions", distro.Vulnerability)
	l.run(0, "plan job.hcl")
}
