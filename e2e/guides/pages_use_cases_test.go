package guides

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// learner has an instard without a configuration, and a folder with only a program.
type learner struct {
	*harness.Cluster
	terminal
}

func newLearner(t *testing.T, bin string) *learner {
	need.Root(t)
	hosts, err := lab.New(t.Context(), 1) // the pages use port 8080
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	enter := func(command []string) []string { return hosts.Enter(1, command) }

	c := harness.StartCluster(t, node.Options{Bin: bin, Wrap: enter}, func(string) {})
	l := &learner{Cluster: c, terminal: newTerminal(t, enter, "INSTAR_ADDR="+c.Node.Address)}
	l.do("cp " + harness.Built.Shop + "/shop .")
	return l
}

// open returns the first declaration and the commands of the first section of a page.
func (l *learner) open(page string) (declaration string, commands []string) {
	text, err := os.ReadFile(filepath.Join(harness.Built.Repository, "docs", page))
	harness.FailOn(l.T, err)
	section := strings.Split(string(text), "\n## ")[1]

	_, declaration, _ = strings.Cut(section, "```hcl\n")
	declaration, _, _ = strings.Cut(declaration, "```")
	for _, found := range regexp.MustCompile(`(?m)^ *\$ (.*)`).FindAllStringSubmatch(section, -1) {
		commands = append(commands, strings.ReplaceAll(found[1], "/mnt/", l.Dir+"/"))
	}
	return declaration, commands
}

func (l *learner) follow(commands []string) (out string) {
	l.Helper()
	for _, command := range commands {
		out += l.do(command)
	}
	return out
}

func (l *learner) apply(declaration string) {
	l.write("shop.hcl", declaration)
	l.do("instar apply shop.hcl -yes")
}

// The pages build on each other. The test does only what their sentences ask for, and types their commands.
// TestPagesShowTheOutput checks the wording.
func TestPagesOfTheUseCases(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l := newLearner(t, harness.Built.Bin)

	service, commands := l.open("services/deployments.md")
	l.apply(service)
	l.do("echo next version >>shop")
	l.MustContain(l.follow(commands), "revision 2 serves", "revision 1 serves")
	l.MustContain(l.do("curl -fsS 127.0.0.1:8080/api/products && echo"), "Enamel mug")

	scale, commands := l.open("services/scaling.md")
	l.apply(strings.Replace(service, "count = 3", scale, 1))
	l.Await("the load has added instances", func() bool {
		l.do("curl -fsS --rate 200/s '127.0.0.1:8080/api/products?[1-500]' >/dev/null")
		return regexp.MustCompile(`shop +[4-8] instances`).MatchString(l.follow(commands))
	})

	_, commands = l.open("data/emergencies.md")
	l.do("echo a-long-password >password")
	drill := slices.Index(commands, "instar backup drill")
	l.follow(commands[:drill])
	l.do("instar backup create")
	l.MustContain(l.do(commands[drill]), "shop: started, data not checked")

	_, commands = l.open("operation/audit.md")
	l.do("cp " + l.Node.DataDir() + "/signer.pub .")
	l.MustContain(l.follow(commands), "service.apply", "VERIFIED q4.html")
}

// The reader has the shop of the page on deployments, the scanner, and the files of examples/patching.
func TestPageOfPatching(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	bin := t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, bin))
	l, p := newLearner(t, bin), openPage(t, "operation/patching.md")

	example, folder := filepath.Join(harness.Built.Repository, "examples/patching"), strings.TrimSpace(l.do("pwd"))
	build := func(modules string) {
		harness.ScriptIn(t, example, "GOWORK=off CGO_ENABLED=0 go build -modfile "+modules+" -o "+folder+"/shop .")
	}
	build("go.mod")
	l.do("cp " + example + "/GHSA-*.json .")
	declaration := openPage(t, "services/deployments.md").block("hcl")
	l.apply(strings.NewReplacer(`"-listen", `, "", "/healthz", "/").Replace(declaration))

	steps := p.steps("From an advisory to the proof", 3)
	l.do(steps[0].Command)
	l.await(steps[1].Command, `CVE-2021-38561 +high +0.3.7 +shop +3 `)

	build("patched.mod")
	l.do(p.code("instar patch plan"))
	l.sees(steps[2])
	l.MustContain(l.do("curl -fsS -D - 127.0.0.1:8080"), "Shop-Revision: 2")
	l.do(p.code("instar patch report") + "; grep -q CVE-2021-38561 *.html")

	if status, out := l.try("instar rollback shop -to 1"); status == "0" {
		t.Fatalf("the vulnerable shop is back without an exception:\n%s", out)
	}
	l.do(p.find("(instar policy except .*)") + " && instar rollback shop -to 1")
	l.do(p.find("(instar vulnerabilities decisions)"))
}

// The shop of the page on deployments stops starting, because something outside of instar is broken.
func TestPageOfTroubleshooting(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l, p := newLearner(t, harness.Built.Bin), openPage(t, "operation/problems.md")
	outage := filepath.Join(l.Dir, "outage")
	l.do("mkdir app; mv shop app/real")
	l.write("app/shop", `#!/bin/sh
		works() { [ ! -e `+outage+` ] || { echo FATAL: cannot reach database; exit 1; }; }
		works; ./real "$@" &
		while sleep 0.2; do works; done`)
	l.do("chmod +x app/shop")
	declaration := openPage(t, "services/deployments.md").block("hcl")
	l.apply(strings.Replace(declaration, `source = "./shop"`, `source = "./app"`, 1))
	l.do("instar status -check")

	l.do("touch " + outage)
	l.await(p.steps("A service is down", 1)[0].Command,
		`(?s)! service shop is down.*cause: .*exited with status 1.*\| FATAL: cannot reach database.*hint: `)
	for command, want := range map[string]string{
		p.code("instar logs shop") + " " + p.code("-ended"): "FATAL",
		p.code("instar logs shop -since"):                   "FATAL",
		p.code("instar events"):                             "shop",
		p.code("instar audit list"):                         "service.apply",
		p.code("instar rollout show"):                       "succeeded",
	} {
		l.MustContain(l.do(command), want)
	}
	if status, out := l.try("instar status -check -severity critical shop"); status != "1" {
		t.Errorf("the check exits with %s:\n%s", status, out)
	}

	l.do("rm " + outage)
	l.do(p.code("instar service restart"))
	l.do(p.code("instar wait shop"))
	l.MustContain(l.do("curl -fsS 127.0.0.1:8080/api/products && echo"), "Enamel mug")
}
