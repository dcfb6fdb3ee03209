package hostcheck

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"
)

func TestSnap(t *testing.T) {
	for root, want := range map[string]string{
		"/var/lib/docker": "ok", "/var/snap/docker/common/var-lib-docker": "problem snap disable docker",
	} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		engine := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"DockerRootDir": %q, "LiveRestoreEnabled": true}`, root)
		})}
		go func() { _ = engine.Serve(listener) }()
		t.Cleanup(func() { _ = engine.Close() })

		c := machine(t, nil, nil)
		c.checkEngine(t.Context(), Target{Name: "local"}, socket)
		c.want(t, want)
	}
}
