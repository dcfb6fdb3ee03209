package prometheus

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/sdktest"
)

// backend is a real Prometheus server with data of the last half hour.
type backend struct {
	dir, address string
	cmd          *exec.Cmd
	now          time.Time
}

func newBackend(t testing.TB) *backend {
	t.Helper()
	b := &backend{dir: t.TempDir(), now: time.Now().UTC().Truncate(time.Second)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.address = listener.Addr().String()
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	text.WriteString("# TYPE load gauge\n")
	for n := -180; n <= 0; n++ {
		fmt.Fprintf(&text, "load{instance=\"web-1\"} 4.5 %d\n", b.now.Add(time.Duration(n)*10*time.Second).Unix())
	}
	fmt.Fprintf(&text, "# TYPE old gauge\nold 1 %d\n# EOF\n", b.now.Add(-20*time.Minute).Unix())
	input := filepath.Join(b.dir, "samples")
	for path, content := range map[string]string{
		input: text.String(), filepath.Join(b.dir, "prometheus.yml"): "global: {}\n",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("promtool", "tsdb", "create-blocks-from", "openmetrics", input,
		filepath.Join(b.dir, "data")).CombinedOutput(); err != nil {
		t.Fatalf("promtool: %v: %s", err, out)
	}
	b.start(t)
	t.Cleanup(func() { b.stop(t) })
	return b
}

func (b *backend) start(t sdktest.T) {
	t.Helper()
	b.cmd = exec.Command("prometheus", "--config.file", filepath.Join(b.dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(b.dir, "data"), "--web.listen-address", b.address, "--log.level", "error")
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := b.cmd.Start(); err != nil {
		t.Fatalf("prometheus: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		resp, err := http.Get("http://" + b.address + "/-/ready")
		if err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
		if retry.Pause(ctx, 20*time.Millisecond) != nil {
			t.Fatalf("prometheus is not ready: %v", err)
		}
	}
}

func (b *backend) stop(sdktest.T) {
	if b.cmd != nil {
		_ = b.cmd.Process.Kill()
		_ = b.cmd.Wait() // it was killed
		b.cmd = nil
	}
}

func configuration(t sdktest.T, target map[string]any) sdk.ConfigureRequest {
	t.Helper()
	config, err := json.Marshal(target)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return sdk.ConfigureRequest{
		Target: "main", Node: "n1", Cluster: "c1", Generation: 1, StateDir: t.TempDir(), Config: config,
	}
}

func configured(t sdktest.T, req sdk.ConfigureRequest) *Driver {
	t.Helper()
	d := New()
	if err := d.Configure(t.Context(), req); err != nil {
		t.Fatalf("Configure: %v", err)
	}
	return d
}

func (b *backend) query() sdk.Query {
	return sdk.Query{
		Text: "sum by (instance) (load)", At: b.now, Window: time.Minute, Step: 10 * time.Second, InstanceLabel: "instance",
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	b, want := newBackend(t), 4.5
	sdktest.Metrics(t, func(t sdktest.T) sdktest.MetricsFixture {
		req := configuration(t, map[string]any{"url": "http://" + b.address + "/"})
		return sdktest.MetricsFixture{
			Driver: sdktest.ServeMetrics(t, configured(t, req)), Configure: req, Query: b.query(), Want: &want,
			Stale: "old", Empty: "load > 5", Invalid: "sum(",
			Unconfigured: func(t sdktest.T) sdk.Metrics { return sdktest.ServeMetrics(t, New()) },
			Harness:      sdktest.Harness{Stop: b.stop, Start: b.start},
		}
	})
}

// The driver works with a server behind TLS, a path and a login. With wrong credentials, the error has the reason.
func TestCredentials(t *testing.T) {
	t.Parallel()
	b := newBackend(t)
	to, err := url.Parse("http://" + b.address)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	front := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		if r.Header.Get("Authorization") != "Bearer t0ken" && (user != "ops" || password != "s3cret") ||
			r.Header.Get("X-Scope-Orgid") != "shop" {
			http.Error(w, "<html>log in</html>", http.StatusUnauthorized)
			return
		}
		http.StripPrefix("/metrics", proxy).ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	dir := t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca := file("ca.pem", pemOf(front))
	token := file("token", []byte("t0ken\n"))
	headers := map[string]string{"X-Scope-OrgID": "shop"}
	for name, c := range map[string]struct {
		target map[string]any
		fails  string
	}{
		"token": {map[string]any{"ca_file": ca, "token_file": token}, ""},
		"password": {
			map[string]any{"ca_file": ca, "username": "ops", "password_file": file("password", []byte("s3cret\n"))}, "",
		},
		"from Windows": {map[string]any{"ca_file": ca, "token_file": file("saved", []byte("\ufefft0ken\r\n"))}, ""},
		"wrong password": {
			map[string]any{"ca_file": ca, "username": "ops", "password_file": file("wrong", []byte("other"))}, "401",
		},
		"no credentials": {map[string]any{"ca_file": ca}, "401"},
		"no authority":   {map[string]any{"token_file": token}, "certificate"},
	} {
		c.target["url"], c.target["headers"] = front.URL+"/metrics", headers
		d := configured(t, configuration(t, c.target))
		r, err := d.Query(t.Context(), b.query())
		if c.fails == "" && (err != nil || r.Status != sdk.ResultOK) ||
			c.fails != "" && (sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), c.fails)) {
			t.Errorf("%s: %+v, %v; want an error with %q", name, r.Status, err, c.fails)
		}
		if err != nil && (strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), "t0ken")) {
			t.Errorf("%s: the error tells a secret: %v", name, err)
		}
	}
	// A replaced token is used at once.
	d := configured(t, configuration(t, map[string]any{
		"url": front.URL + "/metrics/", "headers": headers, "ca_file": ca, "token_file": token,
	}))
	for content, want := range map[string]sdk.Code{"expired": sdk.CodeUnavailable, "t0ken": ""} {
		file("token", []byte(content))
		if _, err := d.Query(t.Context(), b.query()); sdk.CodeOf(err) != want {
			t.Errorf("with the token %q: %v", content, err)
		}
	}
}
