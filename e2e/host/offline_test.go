package host_test

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// carryFiles fills the folder of the page. The scanner is built already.
const carryFiles = `mkdir -p shop/advisories scanner/DEBIAN; echo a-long-password >backup.password
	printf 'Package: instar-scanner\nVersion: 1\nArchitecture: amd64\nMaintainer: m\nDescription: d\n' \
		>scanner/DEBIAN/control
	dpkg-deb --build -Znone scanner shop/instar-scanner_1_linux_amd64.deb
	mv instar shop/instar_1_linux_amd64; mv instar.deb shop/instar_1_linux_amd64.deb; cp company.pem shop`

// TestOffline runs the commands of docs/operation/offline.md as they stand. The machine reaches one server, and has no
// name server.
func TestOffline(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 1)
	s := servers[0]
	company := startInternet(newLaptop(servers), s.repository)
	company.serveMirror()
	failOn(t, node.BuildScanner(t.Context(), s.repository, company.dir+"/scanner/usr/bin"))
	company.run(carryFiles + "; cp " + s.repository + "/examples/patching/GHSA-*.json shop/advisories")

	bootBare(s)
	s.requirePassword()
	s.run(fmt.Sprintf("ip route add %s via %s; echo %[1]s mirror.example.com >>/etc/hosts; systemctl enable docker",
		outsideAddress, s.network.Address(lab.Clients)))

	for _, next := range company.openPage("operation/offline.md") {
		if next.command == "instar backup drill" {
			s.run("sed -i /mirror/d /etc/hosts")
		}
		company.follow(next)
	}

	company.run("curl -fsS http://" + s.Address())
	s.await("the vulnerability of the image", func() error {
		out, _ := company.command("instar vulnerabilities").CombinedOutput() // the output decides
		if !strings.Contains(string(out), "CVE-2021-38561") {
			return fmt.Errorf("the list is: %s", out)
		}
		return nil
	})
}

// serveMirror serves a registry whose image acme/shop:1 has a vulnerable package.
func (n *internet) serveMirror() {
	ctx, path := n.t.Context(), n.dir+"/vulnerable"
	failOn(n.t, node.BuildPackage(ctx, n.repository+"/examples/patching", ".", path))
	program, err := os.ReadFile(path)
	failOn(n.t, err)

	engine := startEngine(n.t)
	files := []dockertest.File{{Path: "shop", Data: program, Mode: 0o755}}
	image, err := engine.Import(ctx, "shop:1", files, `CMD ["/shop", ":8080"]`)
	failOn(n.t, err)
	registry, err := engine.StartRegistry(ctx, false)
	failOn(n.t, err)
	n.t.Cleanup(func() { failOn(n.t, registry.Stop()) })
	_, err = registry.Push(ctx, engine, image, "acme/shop:1")
	failOn(n.t, err)

	mirror := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry.Host})
	mirror.Transport = &http.Transport{} // without the proxy of the environment
	n.mux.Handle("/v2/", mirror)
}
