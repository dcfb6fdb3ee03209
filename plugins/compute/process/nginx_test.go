package process_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk"
)

// Runs nginx of the distribution, a typical server: its port is in a mounted configuration. It has files in its
// directory and worker processes, opens its logs as /dev/stdout, and changes its command line.
func TestNginx(t *testing.T) {
	n := newNode(t)
	spec := n.spec()
	spec.Config = config(t, map[string]any{
		"command": []string{
			need.Program(t, "nginx"), "-p", ".", "-e", "stderr", "-c", "etc/site.conf", "-g", "daemon off;",
		},
		"stop_signal": "SIGQUIT",
	})
	spec.Ports = []sdk.Port{{Name: "http"}}
	//nolint:lll // the lines are data
	spec.Mounts = []sdk.Mount{{Path: "etc/site.conf", Expand: true, Data: []byte(`
		pid nginx.pid;
		worker_processes 2;
		events {}
		http {
			access_log /dev/stdout;
			client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
			server { listen 127.0.0.1:${port.http}; location / { return 200 "hello from nginx\n"; } }
		}`)}}
	i := n.create(spec)
	var body string
	n.eventually("nginx answers", func() bool {
		if now := n.inspect(spec.ID); now.State != sdk.StateRunning {
			t.Fatalf("nginx %s: %q", now.Exit.Message, n.logs(spec.ID))
		}
		resp, err := http.Get("http://" + i.Addresses["http"] + "/some/path")
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		data, err := io.ReadAll(resp.Body)
		body = string(data)
		return err == nil && resp.StatusCode == http.StatusOK
	})
	if body != "hello from nginx\n" {
		t.Errorf("nginx says %q", body)
	}
	n.eventually("the request is in the log", func() bool {
		return strings.Contains(strings.Join(n.logs(spec.ID), "\n"), "GET /some/path")
	})
	n.reopen()
	if now := n.inspect(spec.ID); now.Fingerprint != i.Fingerprint || now.State != sdk.StateRunning {
		t.Errorf("nginx is %s with fingerprint %s, and was created with %s", now.State, now.Fingerprint, i.Fingerprint)
	}
	began := time.Now()
	n.destroy(spec.ID, time.Minute)
	if took := time.Since(began); took >= time.Minute {
		t.Errorf("its end took %s: it ignored the request to stop", took)
	}
}
