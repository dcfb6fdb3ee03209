package host_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// rowsTask is added to the database of testdata/office.hcl.
const rowsTask = `  task "rows" {
    when    = "drill"
    command = ["sh", "-ec", <<-EOT
      url=postgres://postgres@${service.db.address}/postgres
      until pg_isready -d $url; do sleep 1; done
      psql $url -Atc 'select count(*) from rows' | grep -v '^0$'
    EOT
    ]
  }
`

// TestDrillOnAHost runs drills of PostgreSQL, a process and a container under the units of the package.
func TestDrillOnAHost(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	s := newServers(t, host.Debian13, 1)[0]
	s.boot(false)
	failOn(t, s.Copy(s.patiently(), s.clerk, "/opt/clerk/clerk"))
	failOn(t, s.Copy(s.patiently(), "testdata/office.hcl", "/root/office.hcl"))
	failOn(t, s.Write(s.patiently(), "/root/task", rowsTask))
	s.install(s.current)
	s.run(`sed -i '/^service "db"/r task' office.hcl
		systemctl start docker; tar -cC /opt/clerk clerk | docker import - clerk:1
		echo 'compute "docker" "local" {}' >>/etc/instar/instard.hcl; systemctl restart instard`)
	s.awaitScript("the drivers", `instar plan -var postgres=/ office.hcl || [ $? = 2 ]`)
	instances := s.apply(1)

	says := func(script string, parts ...string) {
		t.Helper()
		out := s.run(script)
		t.Log(out)
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("%s does not print %q", script, part)
			}
		}
	}
	const nothingLeft = `! ls /sys/fs/cgroup /var/lib/instar/drills /var/lib/instar-drill | grep instar-sandbox`

	s.run(`cd /etc/instar; echo sesame >drill.password
		printf 'INSTAR_REPOSITORY=/srv/backups\nINSTAR_DRILL_ARGS=db\n' >drill.env
		instar backup init /srv/backups -password-file drill.password; instar backup create`)
	says(`instar backup drill db 2>&1 || echo "exit code $?"`, "db: failed: task rows", "exit code 1")

	load := s.startWriters()
	s.run(`instar backup create`)
	says(`instar backup drill 2>&1 || true`, "db: passed", "web: started", "front: started")
	load.expectNoFailure()

	says(`systemctl start instar-drill.service || true; journalctl -o cat -u instar-drill`, "db: passed")
	s.expect("the timer can be enabled", `systemctl enable --now instar-drill.timer`)
	s.expect("nothing is left", nothingLeft)

	s.run(`systemctl start --no-block instar-drill.service`)
	s.awaitScript("a sandbox with a limit", `grep '[0-9]' /sys/fs/cgroup/instar-sandbox-*/memory.max
		ls /var/lib/instar-drill/*/d`)
	s.run(`systemctl kill --kill-whom=main -s KILL instar-drill.service`)
	s.awaitScript("the killed drill to leave nothing", nothingLeft)

	if now := s.awaitServing(office); !slices.Equal(now, instances) {
		t.Errorf("the instances were %v, and are %v", instances, now)
	}
}
