package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// older answers as a daemon of version 1.2.0 that has only the routes that are named here.
func older(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/health", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"version":"1.2.0"}`))
	})
	mux.HandleFunc("GET /v1/services/{name}", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, `service \"`+r.PathValue("name")+`\" does not exist`)
	})
	mux.HandleFunc("POST /v1/plan", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = w.Write([]byte(`{"code":"invalid","detail":"validation failed: body.set.new unexpected property"}`))
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { refuse(w, "there is no "+r.Method+" "+r.URL.Path) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func refuse(w http.ResponseWriter, detail string) {
	w.WriteHeader(http.StatusNotFound)
	_, _ = w.Write([]byte(`{"code":"not_found","detail":"` + detail + `","hint":"/openapi.json lists what there is"}`))
}

// The client distinguishes a request that an older daemon does not know from an object that does not exist.
func TestOlderDaemon(t *testing.T) {
	c, err := client.Open(client.Options{Address: older(t), Version: "1.4.0"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.ClusterStatus(t.Context())
	e, ok := core.AsError(err)
	if !ok || e.Code != core.CodeUnsupported || !strings.Contains(e.Hint, "upgrade instard") {
		t.Fatalf("%v", err)
	}
	for _, want := range []string{"version 1.2.0", "version 1.4.0", "GET /v1/cluster/status", c.Address()} {
		if !strings.Contains(e.Error(), want) {
			t.Errorf("%q does not name %q", e, want)
		}
	}
	if _, err := c.Plan(t.Context(), core.Set{}); core.CodeOf(err) != core.CodeUnsupported ||
		!strings.Contains(err.Error(), "body.set.new") {
		t.Errorf("a field that it does not know: %v", err)
	}
	if _, err := c.Service(t.Context(), "shop", 0); !core.IsNotFound(err) || strings.Contains(err.Error(), "1.2.0") {
		t.Errorf("a service that does not exist: %v", err)
	}
}

// The error for a socket without permission differs from the one for a daemon that does not run.
func TestSocketWithoutPermission(t *testing.T) {
	if path := os.Getenv("TEST_SOCKET"); path != "" { // the part that runs without root's privileges
		c, err := client.New("unix://" + path)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Status(t.Context())
		e, ok := core.AsError(err)
		if !ok || e.Code != core.CodeDenied || errors.Is(err, client.ErrUnreachable) ||
			!strings.Contains(e.Error(), path) || !strings.Contains(e.Hint, "sudo") {
			t.Errorf("%v (%+v)", err, e)
		}
		return
	}
	//nolint:usetesting // the parent of t.TempDir is closed to other accounts
	dir, err := os.MkdirTemp("", "instar-socket-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "s")
	_, end := daemon(t, path, func() string { return "{}" })
	defer end()
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() != 0 { // the owner may always open it, so remove the permission
		if err := os.Chmod(path, 0); err != nil {
			t.Fatal(err)
		}
		t.Setenv("TEST_SOCKET", path)
		t.Run("owner", TestSocketWithoutPermission)
		return
	}
	asNobody(t, dir, path)
}

// asNobody runs the test again as the user nobody.
func asNobody(t *testing.T, dir, path string) {
	t.Helper()
	binary := filepath.Join(dir, "test")
	data, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(binary, data, 0o755); err != nil { //nolint:gosec // the other account executes it
		t.Fatal(err)
	}
	process, err := os.StartProcess(binary, []string{binary, "-test.run=^TestSocketWithoutPermission$", "-test.v"},
		&os.ProcAttr{
			Dir: "/", Env: []string{"TEST_SOCKET=" + path}, Files: []*os.File{nil, os.Stderr, os.Stderr},
			Sys: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}},
		})
	if err != nil {
		t.Fatal(err)
	}
	state, err := process.Wait()
	if err != nil || !state.Success() {
		t.Errorf("as nobody: %v, %v", state, err)
	}
}
