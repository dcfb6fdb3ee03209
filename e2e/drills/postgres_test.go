package drills

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// shopDeclaration has a database, and a service that reads a column when it starts. Its arguments are the lines for the
// driver of each, and their addresses.
const shopDeclaration = `
variable "migration" { default = "create table customers (email text); create table sales ()" }
variable "column" { default = "email" }
variable "version" { default = "1" }

service "db" {
  %s
  route "db" {
    listen   = %q
    protocol = "tcp"
  }
  health "tcp" {
    interval    = "500ms"
    healthy_for = "2s"
    failures    = 100
  }
  rollout { bake = "0s" }
}

service "web" {
  %s
  depends_on = ["db"]
  grace      = "1s"
  health "http" {
    path        = "/"
    interval    = "500ms"
    healthy_for = "500ms"
    failures    = 100
  }
  route "web" { listen = %q }
  task "migrate" {
    when    = "before_start"
    command = ["sh", "-c", "until pg_isready; do sleep 1; done; psql -c '${var.migration}'"]
  }
  task "rows" {
    when    = "drill"
    command = ["sh", "-ec", "n=$(psql -Atc 'select count(*) from customers'); echo $n customers; test $n = 3"]
  }
  rollout {
    bake = "0s"
    smoke {
      path     = "/"
      contains = "hello from"
    }
  }
}`

const (
	webCommand = `["sh", "-ec", <<-EOT
      until pg_isready -q; do sleep 1; done
      psql -qc 'select ${var.column} from customers limit 0'
      cd "$(busybox mktemp -d)"
      echo hello from ${var.version} >index.html
      exec busybox httpd -f -p $HOST:${port.http}
    EOT
    ]`
	login = `PGUSER = "web", PGDATABASE = "postgres", PGPASSWORD = secret.password`
)

func startProcesses(t *testing.T) (s *site, db, web string) {
	path := fmt.Sprintf(`PATH = "%s:/usr/bin:/bin"`, harness.PostgresPrograms(t))
	db = `compute "process" {
    stop_signal = "SIGINT"
    command = ["sh", "-ec", <<-EOT
      test -e data/db || initdb --no-sync -U web -A trust data/db
      exec postgres -D data/db -h 127.0.0.1 -p ${port.db} -k ''
    EOT
    ]
  }
  env = { ` + path + ` }
  port "db" {}
  volume "data" { path = "data" }`
	web = `compute "process" {
    command = ` + webCommand + `
  }
  env = { HOST = "127.0.0.1", PGHOST = service.db.host, PGPORT = service.db.port, ` + login + ", " + path + ` }
  port "http" {}`
	return newSite(t, processTarget), db, web
}

// newDockerSite has an engine with the images postgres:1, app:1 and app:2, which are in no registry.
func newDockerSite(t *testing.T) *site {
	engine, err := dockertest.StartSparing(context.Background(), "--userland-proxy=false")
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })

	harness.LoadPostgresImage(t, engine)
	bin := harness.PostgresPrograms(t)
	for _, version := range []string{"1", "2"} {
		files := harness.InstalledFiles(t, []string{bin + "psql", bin + "pg_isready"})
		harness.LoadImage(t, engine, "app:"+version, append(files, harness.ImageFile("version", version)))
	}

	config := fmt.Sprintf("compute \"docker\" \"local\" {\nendpoint = %q\naddress = %q\n}\n",
		engine.Endpoint, engine.Address)
	s := newSite(t, config, "nsenter", "--net="+engine.Namespace())
	s.Listen = engine.Address + ":8080"
	return s
}

func startContainers(t *testing.T) (s *site, db, web string) {
	db = `artifact { source = "127.0.0.1:1/postgres:1" }
  compute "docker" { stop_signal = "SIGINT" }
  env = { POSTGRES_PASSWORD = secret.password }
  port "db" { number = 5432 }
  volume "data" { path = "/data" }`
	web = `artifact { source = "127.0.0.1:1/app:${var.version}" }
  compute "docker" {
    command = ` + webCommand + `
  }
  names = { db = "db" }
  env = { HOST = "0.0.0.0", PGHOST = "db", ` + login + ` }
  port "http" { number = 8000 }`
	return newDockerSite(t), db, web
}

// shop is a site with shopDeclaration, and customers that must lose no request.
type shop struct {
	*site
	file, database string
}

func openShop(t *testing.T, start func(*testing.T) (*site, string, string)) *shop {
	production, db, web := start(t)
	port, err := node.FreePort()
	harness.FailOn(t, err)
	host, _, _ := strings.Cut(production.Listen, ":")
	s := &shop{site: production, database: fmt.Sprint(host, ":", port)}

	s.file = harness.Declare(t, fmt.Sprintf(shopDeclaration, db, s.database, web, s.Listen))
	s.SetSecretValue("password", "hidden-word", "db", "web")
	s.Must("apply", "-yes", s.file)
	s.ask("insert into customers values ('ann'), ('bob'), ('ann')")

	var selling sync.WaitGroup
	selling.Go(func() {
		for retry.Pause(t.Context(), time.Second) == nil {
			s.ask("insert into sales default values")
		}
	})
	customers := harness.StartCustomers((&net.Dialer{}).DialContext, []string{s.Listen})
	t.Cleanup(func() {
		selling.Wait()
		customers.Leave(t)
	})

	s.backUp()
	return s
}

// ask runs a query in production.
func (s *shop) ask(query string) string {
	url := "postgres://web:hidden-word@" + s.database + "/postgres"
	out, err := exec.Command(harness.PostgresPrograms(s.T)+"psql", "-XqAt", url, "-c", query).CombinedOutput()
	if err != nil {
		s.Errorf("%s: %v: %s", query, err, out)
	}
	return strings.TrimSpace(string(out))
}

func eachDriver(t *testing.T, run func(*shop)) {
	for name, start := range map[string]func(*testing.T) (*site, string, string){
		"process": startProcesses, "container": startContainers,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openShop(t, start)
			db, web := s.Running("db"), s.Running("web")
			run(s)
			s.Unchanged("db", db)
			s.Unchanged("web", web)
		})
	}
}

func TestDrillOfPostgres(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachDriver(t, func(s *shop) {
		s.expect(0, "backup drill web", "db: started, data not checked; the data was", "web: passed; it served after")

		// Production has the page in its memory, so it does not notice.
		s.ask("checkpoint")
		table := s.ask("select pg_relation_filepath('customers')")
		harness.ScriptIn(s.T, s.Node.DataDir(), "yes | dd count=1 conv=notrunc of=volumes/db/data/1/db/"+table)
		s.Must("backup", "create")
		s.expect(1, "backup drill", "web: failed: task rows", "invalid page in block 0")

		s.ask("truncate customers")
		s.Must("backup", "create")
		s.expect(1, "backup drill", "web: failed: task rows", "| 0 customers")
	})
}

func TestRehearsalOnPostgres(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	eachDriver(t, func(s *shop) {
		rehearse := func(migration string) string {
			variables := harness.Declare(s.T, fmt.Sprintf("migration = %q\n", migration))
			return "apply -rehearse " + s.file + " -var-file " + variables
		}

		s.expect(1, rehearse("create unique index on customers (email)"),
			"the change fails on the data of backup", "Key (email)=(ann) is duplicated")
		s.expect(0, rehearse("alter table customers add age int")+" -var version=2",
			"the change works", "a rollback works")
		s.expect(1, rehearse("alter table customers rename email to address")+" -var column=address",
			"the change works", "no way back", `column "email" does not exist`)

		s.expect(0, "plan "+s.file)
		s.MustContain(s.ask("select row_to_json(customers) from customers"), `{"email":"bob"}`)
		if stored, err := s.Node.API.BackupRepository(s.Context()); err != nil || len(stored.Drills) > 0 {
			s.Errorf("a rehearsal counts as a drill: %v, %v", stored.Drills, err)
		}
	})
}
