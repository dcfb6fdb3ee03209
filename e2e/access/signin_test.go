package access

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/sso/ssotest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// workstation runs the client with contexts of its own.
type workstation struct {
	t    *testing.T
	ctx  context.Context
	home string
}

func (w workstation) command(args ...string) *exec.Cmd {
	command := exec.CommandContext(w.ctx, filepath.Join(harness.Built.Bin, "instar"), args...)
	command.Env = append(os.Environ(), "XDG_CONFIG_HOME="+w.home, client.EnvAddress+"=")
	return command
}

// start runs the client until it has printed an address. finish waits for its end, and returns the later output.
func (w workstation) start(args ...string) (address string, process *os.Process, finish func() string) {
	w.t.Helper()
	command := w.command(args...)
	pipe, err := command.StdoutPipe()
	harness.FailOn(w.t, err)
	command.Stderr = command.Stdout
	harness.FailOn(w.t, command.Start())
	output := bufio.NewReader(pipe)
	for before := ""; !strings.HasPrefix(address, "http"); before += address {
		line, err := output.ReadString('\n')
		if err != nil {
			w.t.Fatalf("instar %v printed no address: %s", args, before)
		}
		address = strings.TrimSpace(line)
	}
	return address, command.Process, func() string {
		rest, err := io.ReadAll(output)
		harness.FailOn(w.t, err)
		return fmt.Sprint(string(rest), "error: ", command.Wait())
	}
}

// visit returns the status and the body of a page.
func (w workstation) visit(browser *http.Client, address, token string) string {
	w.t.Helper()
	request, err := http.NewRequestWithContext(w.ctx, http.MethodGet, address, http.NoBody)
	harness.FailOn(w.t, err)
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := browser.Do(request)
	harness.FailOn(w.t, err)
	body, err := io.ReadAll(response.Body)
	harness.FailOn(w.t, err)
	harness.FailOn(w.t, response.Body.Close())
	return response.Status + "\n" + string(body)
}

func (w workstation) expect(got, want string) {
	w.t.Helper()
	if !strings.Contains(got, want) {
		w.t.Fatalf("want %q in:\n%s", want, got)
	}
}

// Only the voter knows the provider. Its API address also has a certificate for browsers.
func TestSingleSignOn(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	provider, w := ssotest.Start(t, httptest.NewServer), workstation{t, ctx, t.TempDir()}
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	certificate, key := filepath.Join(dir, "console.crt"), filepath.Join(dir, "console.key")
	harness.FailOn(t, exec.Command(need.Program(t, "openssl"), "req", "-x509", "-newkey", "ed25519",
		"-nodes", "-subj", "/CN=console", "-addext", "subjectAltName=DNS:localhost",
		"-keyout", key, "-out", certificate).Run())
	port, err := node.FreePort()
	harness.FailOn(t, err)
	c, err := node.StartCluster(ctx,
		node.ClusterOptions{Bin: harness.Built.Bin, Dir: dir, Voters: 1, Workers: 1, NodeConfig: func(i int) string {
			if i == 2 {
				return fmt.Sprintf("api {\n listen = \"127.0.0.2:%d\"\n}\n", port)
			}
			return provider.Block("operator") +
				fmt.Sprintf("api {\n listen = \"127.0.0.1:%d\"\n certificate = %q\n key = %q\n}\n", port, certificate, key)
		}})
	t.Cleanup(func() {
		harness.FailOn(t, c.Teardown(context.WithoutCancel(ctx)))
		node.KeepLogs(t, c.Nodes...)
		harness.FailOn(t, os.RemoveAll(dir))
	})
	harness.FailOn(t, err)
	voter, worker := fmt.Sprint("https://localhost:", port), fmt.Sprint("https://127.0.0.2:", port)
	authority, err := client.Inspect(ctx, voter)
	harness.FailOn(t, err)

	root, err := os.ReadFile(certificate)
	harness.FailOn(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	browser := &http.Client{
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, DisableKeepAlives: true,
		},
	}
	w.expect(w.visit(browser, voter, ""), "<html")
	w.expect(w.visit(browser, voter+"/v1/status", ""), "401 Unauthorized")

	login := func(address string) string {
		page, _, finish := w.start("login", "-sso", "-port", "0", "-ca-digest", authority.Digest, address)
		w.expect(w.visit(browser, strings.Replace(page, "state=", "state=other", 1), ""), "another sign-in")
		w.expect(w.visit(browser, page, ""), "You can close this page")
		return finish()
	}
	w.expect(login(worker), "as sso:user@example.com (operator)")
	w.expect(login(voter), "as sso:user@example.com (operator)")
	provider.Set(ssotest.Behavior{IDToken: ssotest.Claims{"email": "guest@example.com", "groups": "sales"}})
	w.expect(login(worker), `guest@example.com has no role`)
	provider.Set(ssotest.Behavior{Refusal: "not assigned"})
	w.expect(login(worker), "\"not assigned\"\nerror: exit status 4")

	provider.Set(ssotest.Behavior{Down: true})
	for principal, args := range map[string][]string{
		"sso:user@example.com": nil, "local:": {"-address", c.Nodes[0].Address},
	} {
		page, process, finish := w.start(slices.Concat([]string{"console"}, args)...)
		origin, password, _ := strings.Cut(page, "/console/#token=")
		w.expect(w.visit(browser, page, ""), "<html")
		w.expect(w.visit(browser, origin+"/v1/whoami", password), principal)
		for _, path := range []string{"/v1/whoami", "/console/../v1/whoami", "/v1/services/..%2f..%2fconsole"} {
			w.expect(w.visit(browser, origin+path, "wrong"), "401 Unauthorized")
		}
		harness.FailOn(t, process.Signal(os.Interrupt))
		w.expect(finish(), "error: <nil>")
	}

	out, _ := c.Nodes[0].CLI(ctx, "token", "revoke", "user@example.com")
	w.expect(out, "sso:user@example.com is revoked")
	if left, err := c.Nodes[0].API.Tokens(ctx, client.List{}); err != nil || len(left.Items) > 0 {
		t.Errorf("tokens after the revocation: %v, %v", left.Items, err)
	}
	refusal, _ := w.command("whoami").CombinedOutput()
	w.expect(string(refusal), "may have been revoked")
}
