package guides

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// djangoDatabase declares a PostgreSQL in which every role but shop needs its password.
const djangoDatabase = `service "db" {
  compute "process" {
    command = ["sh", "-c", <<-EOT
      %[1]s/initdb -N -E UTF8 -D data -U shop --auth=scram-sha-256 --pwfile=/proc/sys/kernel/random/uuid
      sed -i '1i host all shop 127.0.0.1/32 trust' data/pg_hba.conf
      exec %[1]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k ''
    EOT
    ]
    stop_signal = "SIGINT"
  }
  port "db" {}
  health "tcp" { failures = 100 }
  volume "data" { path = "data" }
  route "db" {
    listen   = %[2]q
    protocol = "tcp"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`

const djangoMigration = `from django.db import migrations, models
class Migration(migrations.Migration):
    dependencies = [("notes", "0001_initial")]
    operations = [migrations.AddField("note", "tag", models.TextField(null=True))]
`

// startDjangoDatabase runs the database with two roles that are used in turn, as in docs/data/secrets.md.
func startDjangoDatabase(c *harness.Cluster) *harness.Postgres {
	c.Helper()
	servers, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if err != nil || len(servers) == 0 {
		c.Fatalf("no PostgreSQL is installed (Debian's package postgresql): %v", err)
	}
	address, err := node.FreeAddress()
	harness.FailOn(c.T, err)
	file := filepath.Join(c.Dir, "db.hcl")
	harness.FailOn(c.T, os.WriteFile(file, fmt.Appendf(nil, djangoDatabase, servers[0], address), 0o600))
	c.Must("apply", "-yes", file)
	_, port, err := net.SplitHostPort(address)
	harness.FailOn(c.T, err)
	p := &harness.Postgres{Port: port}
	c.Await("PostgreSQL answers", func() bool { _, err := p.Ask(c.Context(), "select 1"); return err == nil })
	for _, role := range []string{"a", "b"} {
		p.Must(c.T, fmt.Sprintf(
			"create role %[1]s login password 'password of %[1]s' in role shop; alter role %[1]s set role shop", role))
	}
	return p
}

// TestDjangoExample migrates examples/django while instard is killed, rolls it back, changes its password and scales
// it. A client writes all the time. No request fails, and no write is lost.
func TestDjangoExample(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	db, example := startDjangoDatabase(c), filepath.Join(c.Dir, "django")
	harness.FailOn(t, os.CopyFS(example, os.DirFS("../examples/django")))
	declared, err := os.ReadFile(filepath.Join(example, "django.hcl"))
	harness.FailOn(t, err)
	// for busy machines
	patient := strings.NewReplacer(`health "http" {`, "health \"http\" {\ntimeout = \"1m\"", "smoke {",
		"smoke {\ntimeout = \"1m\"")
	harness.FailOn(t, os.WriteFile(filepath.Join(example, "django.hcl"), []byte(patient.Replace(string(declared))), 0o600))
	apply := func(role, password string) []string {
		return []string{
			"apply", "-yes", example, "-var", "listen=" + c.Listen, "-var", "password=" + password,
			"-var", "database=host=127.0.0.1 dbname=postgres port=" + db.Port + " user=" + role,
		}
	}
	c.Must(apply("a", "password of a")...)

	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		visitor := &http.Client{Timeout: harness.Patience}
		for tick := time.Tick(100 * time.Millisecond); writing.Err() == nil; <-tick {
			if _, err := harness.AskMarket(visitor, "http://"+c.Listen+"/?note=hello", nil); err != nil {
				t.Errorf("I8: failed: %v", err)
				return
			}
			db.Acked.Add(1)
		}
	})
	harness.FailOn(t,
		os.WriteFile(filepath.Join(example, "site/notes/migrations/0002_tag.py"), []byte(djangoMigration), 0o644))
	c.Must(append(apply("a", "password of a"), "-detach")...)
	c.Await("the new revision runs", func() bool {
		v, err := c.Node.API.Rollout(t.Context(), "notes/2")
		return err == nil && v.Rollout.Phase >= core.RolloutVerifying
	})
	harness.FailOn(t, c.Node.Kill())
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Must("rollout", "watch", "notes/2")
	c.Must("rollback", "notes")
	if code, out := c.Instar(apply("b", "not the right one")...); code != 1 || !strings.Contains(out, "migrate") {
		t.Errorf("a wrong password must fail the migration: exit code %d\n%s", code, out)
	}
	c.Must(apply("b", "password of b")...)
	c.Must("service", "scale", "notes", "1")
	c.Await("one instance is left", func() bool {
		v, err := c.Node.API.Route(t.Context(), "notes")
		return err == nil && len(v.Route.Pools[len(v.Route.Pools)-1].Endpoints) == 1
	})
	stop()
	writer.Wait()
	if rows := db.Must(t, "select count(*) from notes_note where tag is null"); rows != fmt.Sprint(db.Acked.Load()) ||
		rows == "0" {
		t.Errorf("%s rows for %d acknowledged writes", rows, db.Acked.Load())
	}
}
