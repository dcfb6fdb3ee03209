package postgres

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// routedCache has as many databases as the number of its release.
const routedCache = `
variable "release" { default = "1" }
variable "allow" { default = "" }
service "cache" {
  instances = "every_node"
  compute "process" {
    command = ["redis-server", "--protected-mode", "no", "--port", port.redis, "--databases", var.release]
  }
  port "redis" {
    called_at = 6379
    direct    = true
  }
  route "cache" {
    listen   = ":7001"
    protocol = "tcp"
    prefer   = "node"
    drain    = "2s"
    allow    = var.allow == "" ? null : [var.allow]
  }
  ` + checkedQuickly + `
}`

func TestDirectRouteBesideADeadMachine(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{})
	s.must(s.Write("cache.hcl", routedCache))
	s.shell("instar apply cache.hcl -yes; instar token create ci -role deployer -service cache -limit-reads -q >token")
	const asDeployer = "INSTAR_TOKEN=$(cat token) instar "
	m := s.Machines[0]
	s.awaitDirectRelease(m, "1")

	s.must(s.Machines[2].PowerOff(t.Context()))
	s.on(m, `kill -9 $(ss -Hltnp sport 7001 | grep -oP 'pid=\K\d+')`)
	s.awaitDirectRelease(m, "1")

	waittest.For(t, "a release", func() error { // the cluster may have no leader yet
		_, err := s.Shell(t.Context(), asDeployer+"apply cache.hcl -yes -var release=2")
		return err
	})
	s.awaitDirectRelease(m, "2")
	s.shell(asDeployer + "rollback cache")
	s.awaitDirectRelease(m, "1")

	s.shell(asDeployer + "apply cache.hcl -yes -var allow=192.0.2.0/24")
	s.wantClosed(t.Context(), s.Lab.Address(m.Host)+":7001")
}

func (s *site) awaitDirectRelease(m *machine.Machine, release string) {
	s.Helper()
	ip := s.Lab.Address(m.Host)
	ask := `printf 'client info\nconfig get databases\n' | redis-cli -p 7001 -h ` + ip
	waittest.Until(s, "release "+release+" has the client's own connection", func() bool {
		out, _ := machine.Execute(s.Context(), s.Lab.WrapClient([]string{"sh", "-c", ask})...) // the proxy may be down
		return strings.Contains(out, " laddr="+ip+":7001 ") && strings.Contains(out, "databases\n"+release)
	})
}
