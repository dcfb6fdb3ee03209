package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestContainersOfDebian13(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Docker: true, Hasty: true})
	s.buildImage()
	s.deployWhileAskingPorts()

	s.step("operating", (*site).operate)
	s.step("compose", (*site).moveComposeDatabase)
	s.startWriter()
	s.step("cable", (*site).cutCable)
	s.step("release", (*site).release)
	s.step("machine", (*site).replaceMachine)
}

// buildImage gives the image to all engines. They have no way out, so its base has the Dockerfile's packages already.
func (s *site) buildImage() {
	archive, err := s.Debian13(s.Context())
	s.must(err)

	// PostgreSQL's compiler would be a third of the image.
	s.shell("tar --delete --wildcards '*/libLLVM*' '*/libz3.*' <" + archive + " | docker import - debian:13")
	s.shell(guide(s.T, "Containers", "sh")[0] + "docker save -o ../image.tar localhost/patroni:1")
	for _, m := range s.Machines[1:] {
		s.shell("docker -H " + m.Engine.Endpoint + " load -i ../image.tar")
	}
	s.Inputs["image"] = `"localhost/patroni:1"`
}

// composeWeb stores its user name at each start.
const composeWeb = `services:
  web:
    image: localhost/patroni:1
    init: true
    environment: {PGHOST: db, PGUSER: %s, PGPASSWORD: %q}
    command:
      - sh
      - -ec
      - |
        until /usr/lib/postgresql/17/bin/psql -c 'create table if not exists starts (id serial, name text);
          insert into starts (name) values (user)'; do sleep 1; done
        echo stored
        exec sleep infinity
`

const composeDB = `    depends_on: [db]
  db:
    image: localhost/patroni:1
    environment: {PGHOST: /tmp, PGDATA: /var/lib/postgresql/data, PATH: "/usr/lib/postgresql/17/bin:/usr/bin"}
    command: [sh, -ec, "initdb; echo host all all all trust >>$$PGDATA/pg_hba.conf; exec postgres -h '*' -k /tmp"]
    expose: [5432]
    volumes: [data:/var/lib/postgresql]
volumes:
  data:
`

func (s *site) moveComposeDatabase() {
	const title = "Moving the database of a compose project"
	commands := guide(s.T, title, "sh")
	s.shell("mkdir ../shop")
	s.must(s.Write("../shop/compose.yaml", fmt.Sprintf(composeWeb, "postgres", "the old one")+composeDB))
	s.shell("instar apply ../shop/compose.yaml -yes; until instar logs shop-web | grep stored; do sleep 1; done")

	s.shell(commands[0])
	s.must(s.Write("../shop/compose.yaml", fmt.Sprintf(composeWeb, "app", strings.ReplaceAll(s.Password, "$", "$$"))))
	s.must(s.Write("../shop/compose.instar.hcl", guide(s.T, title, "hcl")[0]))
	s.shell(commands[1])

	waittest.For(s, "the old row and a new one", func() error {
		rows := s.query("select string_agg(id || name, ' ' order by id) from starts")
		if rows != "1postgres 2app" {
			return fmt.Errorf("the table has %q", rows)
		}
		return nil
	})
	s.shell("instar volume show shop-db/data")
}
