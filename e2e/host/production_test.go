package host_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

var (
	pageFile    = regexp.MustCompile("(?s)```\\w+\n# (\\S+)\n(.*?)```")
	pageCommand = regexp.MustCompile("(?m)^\\$ (.*)\n((?:[^$`].*\n)*)")
)

// TestProduction runs the commands of docs/start/production.md as they stand, and compares their output with the page.
// Then it pulls the plug of the machine that has the address.
func TestProduction(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	bootBare(servers...)
	for _, s := range servers {
		s.run("systemctl enable --now docker") // as its installation would; the image has the package already
	}
	l := newLaptop(servers)
	floating := l.network.Address(100)
	outside := startInternet(l, servers, floating)
	outside.publish("1.0.0")

	page, err := os.ReadFile(filepath.Join(outside.repository, "docs/start/production.md"))
	failOn(t, err)
	outside.writeProject(string(page))
	commands := pageCommand.FindAllStringSubmatch(string(page), -1)
	if len(commands) > 10 {
		t.Errorf("the page has %d commands", len(commands))
	}

	visit := func() error {
		out, err := l.command(`curl -fsS $RELEASES:15000/roots/0 >root.pem; curl -fsSm 5 --cacert root.pem ` +
			"--resolve shop.example.com:443:" + floating + " https://shop.example.com/api/products").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "Enamel mug") {
			return fmt.Errorf("the customer gets %q", out)
		}
		return nil
	}
	began := time.Now()
	for _, c := range commands {
		shown := strings.NewReplacer("\n…\n", `\n(?s:.*)`, "…", ".*").Replace(regexp.QuoteMeta("\n" + c[2]))
		if !regexp.MustCompile("^" + shown + "$").MatchString("\n" + l.run("cd shop; "+c[1])) {
			t.Errorf("the page shows another output:\n%s", c[0])
		}
		if strings.HasPrefix(c[1], "instar cluster up") {
			outside.usePebble()
		}
		if strings.HasPrefix(c[1], "instar apply") {
			servers[0].await("the shop by HTTPS", visit)
		}
		t.Logf("%s since the first command", time.Since(began).Round(time.Second))
	}

	servers[0].expect("the shop has its secret", `docker inspect $(docker ps -q) | grep -q PAYMENT_KEY=sesame`)
	l.fails("curl -sS --connect-timeout 3 telnet://"+servers[0].Address()+":4748", "(28)") // the firewall drops it

	holder := slices.IndexFunc(servers, func(s *server) bool { return strings.Contains(s.run("ip address"), floating) })
	if holder < 0 {
		t.Fatal("no machine has the address")
	}
	lost := servers[holder]
	failOn(t, lost.CutPower(lost.patiently()))
	began = time.Now()
	lost.await("the shop after the power cut", visit)
	t.Logf("the shop answers %s after the power cut", time.Since(began).Round(time.Second))
	lost.await("the alert", func() error { return outside.checkChat("node " + lost.Name()) })
}

// writeProject gives the laptop Docker, a project with the files of the page, and no client.
func (n *internet) writeProject(page string) {
	engine, err := dockertest.Start(n.t.Context())
	failOn(n.t, err)
	n.t.Cleanup(func() { failOn(n.t, engine.Stop()) })
	n.env = append(n.env, "DOCKER_HOST="+engine.Endpoint, "INSTAR_INSTALL_DIR="+n.dir)

	n.run("rm instar; mkdir shop; echo sesame >payment.key; echo a-long-password >backup.password")
	failOn(n.t, node.BuildPackage(n.t.Context(), n.repository, "./examples/shop", n.dir+"/shop/shop"))
	n.write("shop/Dockerfile", "FROM scratch\nCOPY shop /\nCMD [\"/shop\", \"-listen\", \":8080\"]\n")
	for _, file := range pageFile.FindAllStringSubmatch(page, -1) {
		n.write("shop/"+file[1], file[2])
	}
}

// usePebble changes the settings that the page has written. Only this differs from what a reader does.
func (n *internet) usePebble() {
	n.write("shop/nodes/voters.hcl", fmt.Sprintf(`acme { directory = "https://%s:14000/dir" }`, n.address))
	n.run("cd shop; instar cluster configure nodes -yes -hold 15s")
}
