package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// An image was built on a follower, and its name belongs to a registry that answers 401 for unknown names, as Docker
// Hub does. The leader lacks the image, and asks the node that has received the request.
func TestDockerImageOfOneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var engines [2]*dockertest.Engine
	for i := range engines {
		engine, err := dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() {
			if err := engine.Stop(); err != nil {
				t.Error(err)
			}
		})
		engines[i] = engine
	}
	name := startDenyingRegistry(t, engines[0]) + "/job:1"
	id, err := engines[1].Busybox(t.Context(), name, nil, `CMD ["sleep", "3600"]`)
	if err != nil {
		t.Fatal(err)
	}
	m, ctx := neighbours(t, func(o *node.ClusterOptions) {
		o.Voters, o.Workers = 2, 0
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf("compute \"docker\" \"local\" {\n  endpoint = %q\n  address  = %q\n}\n",
				engines[i-1].Endpoint, engines[i-1].Address)
		}
	})
	if leader, err := m.Leader(ctx); err != nil || leader != 0 {
		t.Fatalf("the leader has the index %d, want n1: %v", leader, err)
	}
	file := filepath.Join(t.TempDir(), "job.hcl")
	text := fmt.Sprintf(`service "job" {
  artifact { source = %q }
  compute "docker" {}
  constraint {
    attribute = "node.name"
    value     = "n2"
  }
  rollout { bake = "1s" }
}`, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := m.Nodes[0].CLI(ctx, "apply", "-yes", file); err == nil || !strings.Contains(out, "registry_config") {
		t.Errorf("apply on the node without the image must fail, and name the credentials: %v\n%s", err, out)
	}
	if out, err := m.Nodes[1].CLI(ctx, "apply", "-yes", file); err != nil {
		t.Fatalf("apply on the node with the image: %v\n%s", err, out)
	}
	if out, err := m.Nodes[1].CLI(ctx, "revision", "show", "job", "1", "-o", "json"); !strings.Contains(out, id) {
		t.Errorf("the revision does not have the image %s: %v\n%s", id, err, out)
	}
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
