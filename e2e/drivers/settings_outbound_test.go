package drivers

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	downloadedProgram = "#!/bin/sh\nexec sleep 600\n"
	downloadedService = `service "far" {
  artifact { source = "https://example.com/far" }
  compute "process" { command = ["./far"] }
}`
	outboundTargets = `node { name = "n1" }
compute "process" "local" {}
traffic "proxy" "local" {}
`
)

// startBehindProxy serves example.com with a private CA, on the loopback interface of the lab's clients. Only the
// tinyproxy on that host reaches it. It returns the certificate of the CA.
func startBehindProxy(t *testing.T, l *lab.Lab) string {
	t.Helper()
	listener, err := l.Listen(t.Context(), lab.Clients, "tcp", "127.0.0.1:443")
	harness.FailOn(t, err)
	serve := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, downloadedProgram) }
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(serve)}}
	server.StartTLS()
	t.Cleanup(server.Close)

	args := l.WrapClient([]string{"sh", "-ec", `echo 127.0.0.1 example.com >hosts; mount --bind hosts /etc/hosts
		printf 'Port 3128\nListen %s\nBasicAuth ops tangerine7\n' $1 >conf; exec $0 -d -c conf`})
	proxy := exec.CommandContext(t.Context(), args[0], args[1:]...)
	proxy.Args, proxy.Dir = append(proxy.Args, need.Program(t, "tinyproxy"), l.Address(lab.Clients)), t.TempDir()
	harness.FailOn(t, proxy.Start())
	t.Cleanup(func() { _ = proxy.Wait() }) // the end of the test kills it
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
}

// A driver downloads an artifact. Each error names what is missing, and the driver follows each remedy, be it a
// variable, a certificate of the system or a setting. Customers notice nothing.
func TestDriversFollowTheProxyAndTheCA(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	l, err := lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, l.Close()) })
	ca, proxy := startBehindProxy(t, l), "http://ops:tangerine7@"+l.Address(lab.Clients)+":3128"

	config, system, variable := filepath.Join(t.TempDir(), "instard.hcl"), t.TempDir(), ""
	harness.FailOn(t, os.WriteFile(config, []byte(outboundTargets), 0o600))
	c := harness.StartCluster(t, node.Options{Config: config, Wrap: func(command []string) []string {
		env := []string{"env", "-i", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "SSL_CERT_DIR=" + system}
		return l.Enter(1, append(append(env, "HTTPS_PROXY="+variable), command...))
	}}, func(string) {})

	c.ApplyDeclarations(fmt.Sprintf(`service "shop" {
		artifact { source = %q }
		compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
		port "http" {}
		health "tcp" { healthy_for = "1s" }
		route "shop" { listen = "127.0.0.1:8080" }
		rollout { bake = "0s" }
	}`, harness.Built.Shop))
	c.Listen, err = l.Forward(t.Context(), 1, "127.0.0.1:8080")
	harness.FailOn(t, err)
	customers, instances := c.Customers(0.2), c.Running("shop")

	far := harness.Declare(t, downloadedService)
	downloaded := fmt.Sprintf("%.4x", sha256.Sum256([]byte(downloadedProgram)))
	wrong := strings.Replace(proxy, "ops:", "nobody:", 1)
	for _, step := range []struct{ name, variable, systemCA, block, want string }{
		{name: "nothing", want: `outbound { proxy = "`},
		{name: "a variable", variable: proxy, want: "outbound { ca = file("},
		{name: "a CA of the system", variable: proxy, systemCA: ca, want: downloaded},
		{name: "a wrong user", variable: proxy, block: fmt.Sprintf("proxy = %q", wrong), want: "check proxy and no_proxy"},
		{name: "an exception", variable: proxy, block: `no_proxy = ["example.com"]`, want: "lookup example.com"},
		{name: "a proxy", block: fmt.Sprintf("proxy = %q", proxy), want: "unknown authority"},
		{name: "a proxy and a CA", block: fmt.Sprintf("proxy = %q\nca = %q", proxy, ca), want: downloaded},
	} {
		text := outboundTargets
		if step.block != "" {
			text += "outbound {\n" + step.block + "\n}\n"
		}
		variable = step.variable
		harness.FailOn(t, os.WriteFile(config, []byte(text), 0o600))
		harness.FailOn(t, os.WriteFile(filepath.Join(system, "company.pem"), []byte(step.systemCA), 0o600))
		c.Restart()

		if _, out := c.Instar("plan", far); !strings.Contains(out, step.want) || strings.Contains(out, "tangerine") {
			t.Errorf("with %s, want %q and no password:\n%s", step.name, step.want, out)
		}
	}

	before := c.Drivers()
	c.Restart()
	c.Instar("plan", far) // the drivers are up again
	if after := c.Drivers(); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("without a change, the drivers %v have become %v", before, after)
	}
	c.Unchanged("shop", instances)
	c.Satisfied(customers.Stop())

	c.AwaitOutput("outbound.ca", "node", "show", "n1", "-settings")
	records, err := json.Marshal(c.Records())
	harness.FailOn(t, err)
	if strings.Contains(string(records)+c.Node.Log(10000), "tangerine") {
		t.Error("the audit log or the log has the password")
	}
}
