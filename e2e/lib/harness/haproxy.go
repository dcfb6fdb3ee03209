package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/balancer"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
)

// HAProxyConfig is the configuration of a node without its traffic target.
const HAProxyConfig = `
cluster = "edge"
node { name = "n1" }
compute "process" "local" {}
`

const haproxyTarget = `
traffic "haproxy" "edge" {
  master_socket  = %q
  directory      = %q
  check_interval = %q
}
`

// StartHAProxy starts a real HAProxy, and returns its target block for instard.
func StartHAProxy(t *testing.T, checkInterval string) (b *balancer.Balancer, target string) {
	t.Helper()
	need.Program(t, "haproxy")
	b, err := balancer.New(t.Context())
	FailOn(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("HAProxy's last words:\n%s", b.Log())
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b, fmt.Sprintf(haproxyTarget, b.Socket(), b.Directory(), checkInterval)
}

// HAProxyCluster runs an instard with a real HAProxy.
func HAProxyCluster(t *testing.T) (*Cluster, *balancer.Balancer) {
	t.Helper()
	b, target := StartHAProxy(t, "200ms")
	config := filepath.Join(b.Dir(), "instard.hcl")
	FailOn(t, os.WriteFile(config, []byte(HAProxyConfig+target), 0o600))
	return StartCluster(t, node.Options{Config: config}, func(string) {}), b
}
