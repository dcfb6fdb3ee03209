package drills

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestRehearsalOfAComposeFile(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newDockerSite(t)
	file := filepath.Join(t.TempDir(), "compose.yaml")
	harness.FailOn(t, os.WriteFile(file, []byte(`name: shop
services:
  db:
    image: 127.0.0.1:1/postgres:1
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: hidden-word}
    expose: [5432]
    volumes: ["data:/data"]
  web:
    image: 127.0.0.1:1/app:${TAG:-1}
    command: [sh, -ec, "psql -h db -U web -l; exec httpd -f -p 8000"]
    stop_grace_period: 1s
    environment: {PGPASSWORD: hidden-word}
    ports: ["8080:8000"]
    depends_on: [db]
volumes:
  data:
`), 0o600))
	s.Must("apply", "-yes", file)
	s.backUp()

	s.expect(0, "apply -rehearse -var TAG=2 "+file, "the change works", "a rollback works")
	s.expect(0, "plan "+file)
}

const guardedService = `service %q {
  count = 2
  artifact { source = var.artifact }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" {
    interval    = "200ms"
    healthy_for = "200ms"
    failures    = 100
  }
  %s
}
`

// A rehearsal waits for no person and no bake, also with a backup from the middle of a rollout.
func TestRehearsalOfAGuardedEnvironment(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSite(t, processTarget)
	certificate := filepath.Join(t.TempDir(), "site.pem")
	harness.Execute(t, "openssl", "req", "-x509", "-nodes", "-subj", "/CN=site",
		"-keyout", certificate, "-out", certificate)
	declare := func(greeting, guards string) string {
		return harness.Declare(t, fmt.Sprintf("variable \"artifact\" { default = %q }\n", harness.Built.Hello+"/hello")+
			"environment \"shop\" { services = [\"api\", \"web\"] }\n"+
			fmt.Sprintf(guardedService, "api", `rollout { bake = "0s" }`)+
			fmt.Sprintf(guardedService, "web", fmt.Sprintf(`env = { GREETING = %[1]q, API = service.api.address }
			route "web" {
			  listen = %[2]q
			  tls {
			    certificate = %[3]q
			    key         = %[3]q
			  }
			}
			rollout {
			  smoke {
			    path     = "/"
			    contains = %[1]q
			  }
			  %[4]s
			}`, greeting, s.Listen, certificate, guards)))
	}
	const guards = "bake = \"1h\"\napproval {}"

	s.Must("apply", "-yes", declare("first", `bake = "0s"`))
	s.Must("apply", "-yes", "-detach", declare("second", guards))
	s.backUp()
	s.Must("rollback", "-yes", "-environment", "shop")

	change := "apply -rehearse -upload -var artifact=" + harness.Built.Hello + " " + declare("third", guards)
	s.expect(0, change, "the change works", "a rollback works", "not checked: api, web")

	s.Must("apply", "-yes", declare("fourth", `bake = "0s"`))
	s.expect(1, change, "it has revision 1 of web, and production has 3", "instar backup create")
}
