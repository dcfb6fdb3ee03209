package guides

import (
	"os"
	"os/exec"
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
	shell *harness.Shell
}

func newLearner(t *testing.T) *learner {
	need.Root(t)
	hosts, err := lab.New(t.Context(), 1) // the pages use port 8080
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
	enter := func(command []string) []string { return hosts.Enter(1, command) }
	l := &learner{Cluster: harness.StartCluster(t, node.Options{Wrap: enter}, func(string) {})}

	args := enter([]string{"bash"})
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + harness.Built.Bin + ":" + os.Getenv("PATH"), "INSTAR_ADDR=" + l.Node.Address}
	l.shell = harness.StartShell(t, cmd)
	l.do("cp " + harness.Built.Shop + "/shop .")
	return l
}

func (l *learner) do(command string) string {
	l.Helper()
	status, out := l.shell.Type(command)
	if status != "0" {
		l.Fatalf("$ %s\nexit status %s\n%s", command, status, out)
	}
	return out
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
	l.do("cat >shop.hcl <<'END'\n" + declaration + "\nEND\ninstar apply shop.hcl -yes")
}

// The pages build on each other. The test does only what their sentences ask for, and types their commands.
// TestPagesShowTheOutput checks the wording.
func TestPagesOfTheUseCases(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	l := newLearner(t)

	service, commands := l.open("services/deployments.md")
	l.apply(service)
	l.do("echo next version >>shop")
	l.MustContain(l.follow(commands), "revision 2 serves", "revision 1 serves")
	l.MustContain(l.do("curl -fsS 127.0.0.1:8080/api/products && echo"), "Enamel mug")

	scale, commands := l.open("services/scaling.md")
	service = regexp.MustCompile(`route .*`).ReplaceAllString(service, "") // the excerpt repeats it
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
