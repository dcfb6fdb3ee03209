package rollouts

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const gitWebhookSecret = "secret-of-the-webhook"

// gitWebhook sends a webhook like GitHub, without a token, and returns the status.
func gitWebhook(t *testing.T, address, source, secret string) int {
	t.Helper()
	const body = `{"ref": "refs/heads/main"}`
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	request, err := http.NewRequest(http.MethodPost, "https://"+address+"/v1/sources/"+source+"/webhook",
		strings.NewReader(body))
	harness.FailOn(t, err)
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))},
	}
	response, err := (&http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}).RoundTrip(request)
	harness.FailOn(t, err)
	harness.FailOn(t, response.Body.Close())
	return response.StatusCode
}

// With examples/git, a push replaces a service under load. The leader is killed while it applies the commit, and the
// next one during the rollout.
func TestGitPushReplacesAService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	port, err := node.FreePort()
	harness.FailOn(t, err)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Host, o.API = nil, port
		o.NodeConfig = func(i int) string {
			return "compute \"process\" \"local\" {}\n" + map[int]string{3: "traffic \"proxy\" \"edge\" {}\n"}[i]
		}
	})
	tr, server := &harness.Trio{Members: m, Ctx: ctx}, gittest.New(t)
	leader := func(not ...string) int {
		i, err := m.Leader(ctx, not...)
		harness.FailOn(t, err)
		return i
	}
	followerAPI := func() string { return fmt.Sprintf("127.0.0.%d:%d", (leader()+1)%3+1, port) }
	killLeader := func(then func()) {
		i := leader()
		harness.FailOn(t, m.Nodes[i].Kill())
		then()
		leader(m.Names[i])
		harness.FailOn(t, m.Nodes[i].Start(ctx))
	}
	wantOutput := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("%q is missing in:\n%s", part, out)
			}
		}
	}

	hello, err := os.ReadFile(filepath.Join(harness.Built.Hello, "hello"))
	harness.FailOn(t, err)
	release := func(url string) []byte { return slices.Concat(hello, []byte(url)) } // each has its own checksum
	requested, released := make(chan struct{}, 100), make(chan struct{})
	releases := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/2/hello" {
			requested <- struct{}{}
			select {
			case <-released:
			case <-t.Context().Done():
			}
		}
		_, _ = w.Write(release("http://" + r.Host + r.URL.Path))
	}))
	t.Cleanup(releases.Close)
	push := func(name, artifact string) string {
		return server.Push("Greet "+name, gittest.Files{
			"clusters/prod.hcl": fmt.Sprintf("greeting = %q\nartifact = %q\nlisten = %q\nchecksum = \"sha256:%x\"\n",
				"hello from "+name, artifact, listen, sha256.Sum256(release(artifact))),
		})
	}
	example := filepath.Join(harness.Built.Repository, "examples/git")
	harness.FailOn(t, os.CopyFS(server.Work, os.DirFS(filepath.Join(example, "repository"))))
	push("one", releases.URL+"/1/hello")
	for name, value := range map[string]string{"git-token": gittest.Token, "git-webhook": gitWebhookSecret} {
		_, err := m.Nodes[0].API.SetSecret(ctx, client.Write{}, name, core.NewSecretValue{Value: []byte(value)})
		harness.FailOn(t, err)
	}
	wantOutput(tr.Must(t, 1, "source", "apply", "-yes", example, "-var", "url="+server.URL, "-var", "ca="+server.CA),
		`service "hello"   new`, "Greet one")

	shoppers := harness.StartCustomers(m.Dial, []string{listen})
	defer shoppers.Leave(t)
	second := push("two", releases.URL+"/2/hello")
	for _, wrong := range [][2]string{{"infra", "wrong"}, {"unknown", gitWebhookSecret}} {
		tr.Await(t, "a wrong webhook is refused", func() bool {
			return gitWebhook(t, followerAPI(), wrong[0], wrong[1]) == http.StatusForbidden
		})
	}
	tr.Await(t, "the webhook is accepted", func() bool {
		return gitWebhook(t, followerAPI(), "infra", gitWebhookSecret) == http.StatusAccepted
	})
	tr.Await(t, "the leader downloads the artifact", func() bool { return len(requested) > 0 })
	killLeader(func() { close(released) })
	head, err := m.Nodes[0].API.Head(ctx, 0)
	harness.FailOn(t, err)
	status := func(commit string) string {
		return server.Status(commit, "instar/"+strings.Split(head.Origin, "/")[0]+"/infra")
	}
	tr.Await(t, "the next leader applies the commit", func() bool { return status(second) != "" })
	killLeader(func() {})
	tr.Await(t, "the commit has its result", func() bool { return !strings.HasPrefix(status(second), "pending") })
	wantOutput(status(second), "success")
	response, err := http.Get("http://" + listen)
	harness.FailOn(t, err)
	greeting, err := io.ReadAll(response.Body)
	harness.FailOn(t, err)
	wantOutput(string(greeting), "hello from two")

	// Like a token, a source cannot deploy a file that only root can read.
	private := filepath.Join(t.TempDir(), "hello")
	harness.FailOn(t, os.WriteFile(private, release(private), 0o700))
	bad := push("three", private)
	if out, err := m.Nodes[2].CLI(ctx, "source", "sync", "infra"); err == nil || !strings.Contains(out, "was refused") {
		t.Errorf("sync of a private file: %v\n%s", err, out)
	}
	tr.Await(t, "the bad commit says why", func() bool {
		return strings.HasPrefix(status(bad), "failure") && len(server.Comments(bad)) > 0
	})
	wantOutput(server.Comments(bad)[0], "every user")
	if v, err := m.Nodes[2].API.Service(ctx, "hello", 0); err != nil || v.Service.Rollouts != 2 || v.Service.Active != 2 {
		t.Errorf("want two rollouts: %+v, %v", v.Service, err)
	}
	out, _ := m.Nodes[2].CLI(ctx, "status")
	wantOutput(out, "source infra: commit "+bad[:10]+" was refused")
	wantOutput(tr.Must(t, 2, "source", "list"), "refused", second[:10])
	out, _ = m.Nodes[2].CLI(ctx, "plan", "-o", "markdown", filepath.Join(server.Work, "services"),
		"-var", "greeting=four", "-var", "artifact="+private)
	wantOutput(out, "**Plan: 0 to create, 1 to change", `+ env.GREETING = "four"`)
	out, _ = m.Nodes[2].CLI(ctx, "plan", "-o", "markdown", filepath.Join(server.Work, "services"))
	wantOutput(out, "! Error: Variable without a value")

	tr.Must(t, 2, "source", "pause", "infra")
	wantOutput(tr.Must(t, 2, "source", "show", "infra", "-o", "json"), `"state": "paused"`)
	server.Reset(second)
	wantOutput(tr.Must(t, 2, "source", "resume", "infra"), "is applied")
	tr.Must(t, 2, "source", "delete", "infra")
	wantOutput(tr.Must(t, 2, "events"), "has applied commit "+second[:10]+": Greet two", "has refused commit "+bad[:10],
		"source infra is paused", "source infra was deleted")
	for i, n := range m.Nodes {
		if log := n.Log(1 << 20); strings.Contains(log, gittest.Token) || strings.Contains(log, gitWebhookSecret) {
			t.Errorf("the log of %s has a secret", m.Names[i])
		}
	}
}
