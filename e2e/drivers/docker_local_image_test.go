package drivers

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// An image was built on a follower, and its name belongs to a registry that answers 401 for unknown names, as Docker
// Hub does. The leader lacks the image, and asks the other nodes.
func TestDockerImageOfOneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engines := startEngines(t, 3)
	l, name := newLaptop(t, withEngines(engines...)), startDenyingRegistry(t, engines[0])+"/job:1"
	if leader, err := l.Leader(t.Context()); err != nil || leader != 0 {
		t.Fatalf("the leader has the index %d, want n1: %v", leader, err)
	}
	l.declare(name, runsImage+"\ncount = 3")
	l.run(1, "plan job.hcl", "registry_config")
	id := buildVersion(t, engines[2], name, "1", 0)
	l.run(0, "apply -yes job.hcl", id[:19]+" of node n3")
	for _, e := range engines {
		l.awaitVersions("1", e)
	}

	other := buildVersion(t, engines[1], name, "2", 0)
	l.run(1, "plan job.hcl", "different images", id, other)
	l.at = 1 // the node that has received the request decides
	l.run(2, "plan job.hcl", other[:15])
}

// startDenyingRegistry starts a registry that the engine reaches, and that denies every image. It returns its host.
func startDenyingRegistry(t *testing.T, engine *dockertest.Engine) string {
	t.Helper()
	listener, err := net.Listen("tcp", engine.Gateway+":0")
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}`)
		}
	}))
	_ = server.Listener.Close() // the one on the loopback address
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}
