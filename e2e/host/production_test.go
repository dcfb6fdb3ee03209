package host_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// room is a company's machine room. Its machines have two cards, sudo with a password, and a proxy as their only way
// out. They do not trust the CA of the servers behind it.
type room struct {
	*internet
	servers  []*server
	floating string
}

// TestProduction runs the commands of docs/start/production.md and docs/operation/proxy.md as they stand, and compares
// their output with the pages. Then it pulls the plugs of the machines that have the login and the address.
func TestProduction(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	r := newRoom(t)
	first := r.servers[0]

	steps := r.openPage("start/production.md")
	if len(steps) > 10 {
		t.Errorf("the page has %d commands", len(steps))
	}
	for _, s := range steps {
		switch {
		case strings.HasPrefix(s.command, "instar cluster up"):
			r.mistypePassword(s.command)
			r.follow(s)
			r.useProxy()
		case strings.HasPrefix(s.command, "instar apply"):
			r.follow(s)
			first.await("the shop by HTTPS", r.visit)
		default:
			r.follow(s)
		}
	}

	first.expect("the shop has its secret", `docker inspect $(docker ps -q) | grep -q PAYMENT_KEY=sesame`)
	r.fails("curl -sS --connect-timeout 3 telnet://"+first.Address()+":4748", "(28)") // the firewall drops it
	r.expectNoLeaks()

	hadAddress := r.holder() == first
	r.loseLoginInApply()
	if !hadAddress {
		r.loseHolder()
	}
}

func newRoom(t *testing.T) *room {
	t.Helper()
	servers := newServers(t, host.Debian13, 3)
	l := newLaptop(servers)
	r := &room{internet: startInternet(l, servers[0].repository), servers: servers, floating: l.network.Address(100)}
	r.startAuthority(r.floating)
	r.startProxy()
	r.publish("1.0.0")

	// The laptop has Docker, a project, and no client.
	r.env = append(r.env, "DOCKER_HOST="+startEngine(t).Endpoint, "INSTAR_INSTALL_DIR="+r.dir)
	r.run("rm instar; mkdir shop; echo sesame >payment.key; echo a-long-password >backup.password")
	failOn(t, node.BuildPackage(t.Context(), r.repository, "./examples/shop", r.dir+"/shop/shop"))
	r.write("shop/Dockerfile", "FROM scratch\nCOPY shop /\nCMD [\"/shop\", \"-listen\", \":8080\"]\n")

	failOn(t, r.network.AddPrivateNetwork(t.Context()))
	for _, s := range servers {
		failOn(t, s.AddPrivateCard(t.Context()))
	}
	bootBare(servers...)
	for _, s := range servers {
		s.run("systemctl enable --now docker") // as its installation would; the image has the package already
		s.requirePassword()
	}
	return r
}

func startEngine(t *testing.T) *dockertest.Engine {
	t.Helper()
	engine, err := dockertest.Start(t.Context())
	failOn(t, err)
	t.Cleanup(func() { failOn(t, engine.Stop()) })
	return engine
}

func (r *room) visit() error {
	out, err := r.command(`[ -s root.pem ] || curl -fsS $RELEASES:15000/roots/0 >root.pem
		curl -fsSm 30 --cacert root.pem --resolve shop.example.com:443:` + r.floating +
		" https://shop.example.com/api/products").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "Enamel mug") {
		return fmt.Errorf("the customer gets %q", out)
	}
	return nil
}

func (r *room) mistypePassword(command string) {
	if _, err := r.runAtTerminal(command, "mistyped"); err == nil {
		r.t.Error("a wrong password is accepted")
	}

	attempts := 0
	for _, s := range r.servers {
		s.expect("nothing is installed", "[ ! -e /etc/instar ]")
		attempts += strings.Count(s.run("journalctl -t sudo"), "authentication failure")
	}
	if attempts != 1 {
		r.t.Errorf("the wrong password was tried %d times", attempts)
	}
	r.run("[ ! -e shop/nodes ]")
}

// useProxy follows the page about proxies. It also names pebble as the authority, which no reader does.
func (r *room) useProxy() {
	r.fails("instar backup init $BACKUPS -password-file backup.password", "outbound { proxy = ")

	r.write("shop/nodes/voters.hcl", fmt.Sprintf(`acme { directory = "https://%s:14000/dir" }`, outsideAddress))
	for _, s := range r.openPage("operation/proxy.md") {
		r.follow(s)
	}
}

// expectNoLeaks looks for the passwords, and for requests inside the cluster that took the proxy.
func (r *room) expectNoLeaks() {
	for _, s := range r.servers {
		s.expectNone("journalctl; cat /var/lib/instar/drivers/targets/*/log; instar node show -settings "+s.Name(),
			sudoPassword, proxyPassword)
	}
	r.fails("grep -r -e " + sudoPassword + " -e " + proxyPassword + " shop/nodes .config")

	requests := r.run(`sed -n 's/.*Request (file descriptor [0-9]*): //p' proxy.log | sort -u`, ":8000", ":14000")
	for request := range strings.Lines(requests) {
		if !strings.Contains(request, outsideAddress) {
			r.t.Errorf("the proxy got %s", request)
		}
	}
}

func (r *room) loseLoginInApply() {
	lost, other := r.servers[0], r.servers[1]
	r.run("instar whoami | grep 'node  *n1'; echo 'ENV RELEASE=2' >>shop/Dockerfile")
	apply := r.command("cd shop; exec instar apply -yes shop.hcl")
	apply.Stdout, apply.Stderr = r.t.Output(), r.t.Output()
	failOn(r.t, apply.Start())
	other.await("the second revision", func() error {
		_, err := other.api.Revision(other.patiently(), "shop", 2)
		return err
	})

	failOn(r.t, lost.CutPower(lost.patiently()))
	if err := apply.Wait(); err != nil {
		r.t.Errorf("the apply does not outlive the node of its login: %v", err)
	}
	other.expect("the new release runs", `docker inspect $(docker ps -q) | grep -q RELEASE=2`)
	r.run("instar status; cd shop; instar apply -yes shop.hcl", "nothing to change")
	other.await("the shop after the power cut", r.visit)
	other.await("the alert", func() error { return r.checkChat("node " + lost.Name()) })
}

func (r *room) holder() *server {
	at := slices.IndexFunc(r.servers, func(s *server) bool { return strings.Contains(s.run("ip address"), r.floating) })
	if at < 0 {
		r.t.Fatal("no machine has the address")
	}
	return r.servers[at]
}

// loseHolder brings the first machine back, and cuts the power of the one with the address.
func (r *room) loseHolder() {
	r.servers[0].boot(false)
	r.servers[0].awaitScript("its return", "instar status")

	lost := r.holder()
	failOn(r.t, lost.CutPower(lost.patiently()))
	began := time.Now()
	lost.await("the shop after the power cut", r.visit)
	r.t.Logf("the shop answers %s after the power cut", time.Since(began).Round(time.Second))
}
