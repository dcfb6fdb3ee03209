package kubernetes_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/plugins/kubernetes/compute"
	"github.com/instarhq/instar/plugins/kubernetes/traffic"
	"github.com/instarhq/instar/sdk"
)

// These tests use a stand-in for the API server, for answers that the test cluster cannot give.

func requestFor(t *testing.T, kubeconfig string) sdk.ConfigureRequest {
	file := filepath.Join(t.TempDir(), "kubeconfig")
	failOn(t, os.WriteFile(file, []byte(kubeconfig), 0o600))
	return sdk.ConfigureRequest{
		Target: "main", Cluster: "c", StateDir: t.TempDir(), Config: fmt.Appendf(nil, `{"kubeconfig": %q}`, file),
	}
}

// newStandIn returns a driver whose server has these answers, by the end of the path.
func newStandIn(t *testing.T, answers map[string]string) *compute.Driver {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for end, answer := range answers {
			if strings.HasSuffix(r.URL.Path+r.FormValue("sinceTime"), end) {
				w.Header().Set("Content-Type", "application/json")
				fmt.Fprint(w, answer)
				return
			}
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(server.Close)
	d := compute.New()
	failOn(t, d.Configure(t.Context(), requestFor(t,
		"contexts: [{name: a, context: {cluster: a}}]\nclusters: [{name: a, cluster: {server: '"+server.URL+"'}}]")))
	return d
}

func answersForPod(statuses string) map[string]string {
	return map[string]string{
		"/nodes": "{}",
		"/instances/a": `{"metadata": {"labels": {"instar.target": "main"}, "annotations": {"instar.identity": ` +
			`"{\"cluster\": \"c\"}"}}, "spec": {"pod": "1"}}`,
		"/pods/a": `{"metadata": {"uid": "1"}, "status": {"phase": "Running", "containerStatuses": [` + statuses + `]}}`,
	}
}

func TestCurrentContextIsNotUsed(t *testing.T) {
	err := traffic.New().Configure(t.Context(), requestFor(t, "current-context: a\ncontexts: [{name: a}, {name: b}]"))
	wantError(t, err, sdk.CodeInvalidConfig, `["a" "b"]`)
}

func TestNotFoundOfAProxyProvesNothing(t *testing.T) {
	d := newStandIn(t, nil)
	_, err := d.Inspect(t.Context(), "a")
	wantError(t, err, sdk.CodeUnavailable, "the API server")
	wantError(t, d.Destroy(t.Context(), "a", 0), sdk.CodeUnavailable, "the API server")
}

func TestSidecarOutlivesTheProgram(t *testing.T) {
	d := newStandIn(t,
		answersForPod(`{"name": "mesh", "state": {"running": {}}}, {"name": "instance", "state": {"terminated": `+
			`{"exitCode": 137, "reason": "OOMKilled"}}}`))
	if i, err := d.Inspect(t.Context(), "a"); err != nil || i.State != sdk.StateExited || !i.Exit.OOM {
		t.Errorf("got %+v, %v; want an exit for lack of memory", i, err)
	}
}

func TestFailuresOfInjectedContainers(t *testing.T) {
	const failed = `{"name": %q, "state": {"terminated": {"exitCode": 3, "startedAt": "2026-01-01T00:00:00Z", ` +
		`"finishedAt": "2026-01-01T%sZ"}}}`
	mesh, brief := fmt.Sprintf(failed, "mesh", "05:00:00"), fmt.Sprintf(failed, "brief", "00:00:01")
	for status, want := range map[string]string{
		`"phase": "Failed", "initContainerStatuses": [` + brief +
			`]`: "the init container brief has exited with status 3",
		`"podIP": "10.0.0.1", "containerStatuses": [{"name": "instance", "state": {"running": {}}}, ` + brief + `,` +
			mesh + `]`: "[the container mesh has exited with status 3]",
	} {
		answers := answersForPod("")
		answers["/pods/a"] = `{"metadata": {"uid": "1"}, "status": {` + status + `}}`
		i, err := newStandIn(t, answers).Inspect(t.Context(), "a")
		failOn(t, err)
		if got := fmt.Sprint(i.Drift.Changes, i.Exit); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestChangedKubeconfig(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusInternalServerError // the error of the client has the text
		if r.Header.Get("Authorization") == "Bearer expired" {
			status = http.StatusUnauthorized
		}
		http.Error(w, r.Header.Get("Authorization"), status)
	}))
	t.Cleanup(server.Close)
	kubeconfig := func(server, user string) string {
		return fmt.Sprintf("contexts: [{name: a, context: {cluster: a, user: a}}]\nusers: [{name: a, user: {%s}}]\n"+
			"clusters: [{name: a, cluster: {server: %q, insecure-skip-tls-verify: true}}]", user, server)
	}
	idToken := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp": 99999999999}`)) + ".e30"
	request, d := requestFor(t, kubeconfig(server.URL, "token: expired")), compute.New()
	failOn(t, d.Configure(t.Context(), request))
	var config struct{ Kubeconfig string }
	failOn(t, json.Unmarshal(request.Config, &config))
	for _, step := range []struct{ content, want string }{
		{kubeconfig("https://127.0.0.1:1", "token: other"), "is not used: it names the server https://127.0.0.1:1"},
		{kubeconfig(server.URL, "token: renewed"), "Bearer renewed"},
		{"", "Bearer renewed"},
		{
			kubeconfig(server.URL, "auth-provider: {name: oidc, config: {idp-issuer-url: x, client-id: x, id-token: "+
				idToken+"}}"), "Bearer " + idToken,
		},
	} {
		failOn(t, os.WriteFile(config.Kubeconfig, []byte(step.content), 0o600))
		if _, err := d.Inspect(t.Context(), "a"); !strings.Contains(fmt.Sprint(err), step.want) {
			t.Errorf("got %v, want %q", err, step.want)
		}
	}
}

func TestLogContinuesAfterItsStreamEnds(t *testing.T) {
	answers := answersForPod(`{"name": "instance", "state": {"running": {}}}`)
	answers["/log"] = "2026-01-01T00:00:00.1Z a\n"
	answers["/log2026-01-01T00:00:00Z"] = answers["/log"] + "2026-01-01T00:00:00.2Z b\n"
	got := ""
	err := newStandIn(t, answers).Logs(t.Context(), "a", sdk.LogOptions{Follow: true}, func(l sdk.LogLine) error {
		got += l.Text
		if len(got) == 2 {
			return io.EOF
		}
		return nil
	})
	if got != "ab" {
		t.Errorf("got %q, %v; want each line once", got, err)
	}
}

func TestUsageFromTheMetricsAPI(t *testing.T) {
	//nolint:lll // the lines are data
	d := newStandIn(t, map[string]string{
		"/metrics.k8s.io/v1beta1/namespaces/instar/pods": `{"items": [{"metadata": {"name": "a"}, "containers": [
		{"name": "instance", "usage": {"cpu": "250000000n", "memory": "2048Ki"}}, {"name": "mesh", "usage": {"cpu": "1"}}]}]}`,
	})
	var got []sdk.Usage
	err := d.Usage(t.Context(), 0, func(samples []sdk.Usage) error {
		got = append(got, samples...)
		if len(got) != 1 {
			return io.EOF
		}
		return nil
	})
	if len(got) != 2 || got[1].Memory != 2<<20 ||
		math.Abs(float64(got[1].CPUNanos)/float64(got[1].At.Sub(got[0].At))-0.25) > 0.001 {
		t.Errorf("got %+v, %v; want a quarter of a core and 2 MiB", got, err)
	}
}
