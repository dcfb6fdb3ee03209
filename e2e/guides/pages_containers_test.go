package guides

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/images"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// dockerMachine is a machine with Docker and instard, and without a way out. Its reader works on it.
type dockerMachine struct {
	*harness.Cluster
	terminal
	engine *dockertest.Engine
	config string // the file
}

func newDockerMachine(t *testing.T) *dockerMachine {
	engine, err := dockertest.Start(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	m := &dockerMachine{engine: engine, config: filepath.Join(t.TempDir(), "instard.hcl")}
	harness.FailOn(t, os.WriteFile(m.config, fmt.Appendf(nil, `node { name = "n1" }
		compute "docker" "local" { endpoint = %q }
		traffic "proxy" "local" {}
	`, engine.Endpoint), 0o600))

	enter := harness.BesideEngine(engine)
	m.Cluster = harness.StartCluster(t, node.Options{Config: m.config, Wrap: enter}, func(string) {})
	m.terminal = newTerminal(t, enter, "INSTAR_ADDR="+m.Node.Address, "DOCKER_HOST="+engine.Endpoint)
	m.do("ip link add nowhere up type bridge && ip route replace default dev nowhere")
	return m
}

func TestPageOfBuilds(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, p := newDockerMachine(t), openPage(t, "services/builds.md")
	harness.LoadImage(t, m.engine, "base:1", nil)
	m.write("Dockerfile", "FROM "+images.Registry+`/base:1
		COPY index.html /www/
		EXPOSE 8080
		CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]`)
	m.write("index.html", "first")

	// The sizes on the page are those of its own image.
	steps := p.steps("From a Dockerfile to a release", 3)
	for _, s := range steps {
		for i, line := range s.Output {
			if before, _, hasSizes := strings.Cut(line, ": sent "); hasSizes {
				s.Output[i] = before + ": sent … of …"
			}
		}
	}

	m.sees(steps[0])
	m.sees(steps[1])
	m.MustContain(m.do("curl -fsS 127.0.0.1:8080"), "first")
	m.sees(p.steps("What causes a release", 1)[0])

	m.write("index.html", "second")
	m.sees(steps[2])
	m.MustContain(m.do("curl -fsS 127.0.0.1:8080"), "second")
	m.MustContain(m.do(p.code("instar revision show")), images.Registry+"/base:1")
}

// orderPage adds the order in its query, and lists all orders.
const orderPage = `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n%s ' "$(cat /www/version)"
psql "$DATABASE_URL" -Atq -c 'create table if not exists orders (name text primary key)' \
  -c "insert into orders values ('$QUERY_STRING') on conflict do nothing" \
  -c "select string_agg(name, ' ' order by name) from orders" 2>/dev/null
`

// officialPostgres has the user and the directory of the official image.
const officialPostgres = "FROM " + images.Registry + `/postgres:1
RUN busybox sed -i 's|/data|/var/lib/postgresql/data|g; s/initdb/& -U postgres/' /start
EXPOSE 5432`

// Only the names of the images differ from the page, because the machine reaches no registry.
func TestPageOfCompose(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, p := newDockerMachine(t), openPage(t, "start/compose.md")
	compose := harness.DevelopmentTool(t, "docker-compose")
	m.do("mkdir -p ~/.docker/cli-plugins; ln -s " + compose + " ~/.docker/cli-plugins")
	harness.LoadPostgresImage(t, m.engine)
	m.do("docker build -t " + images.Registry + "/postgres:17 - <<'END'\n" + officialPostgres + "\nEND")
	for _, version := range []string{"1.4", "1.5"} {
		files := append(harness.InstalledFiles(t, []string{harness.PostgresPrograms(t) + "psql"}),
			harness.ImageFile("www/version", version), harness.ImageFile("www/cgi-bin/order", orderPage))
		harness.LoadImage(t, m.engine, "shop:"+version, files,
			"EXPOSE 8000", `CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]`)
	}
	order := func(name, want string) {
		m.await("curl -sS -m 20 127.0.0.1:8080/cgi-bin/order?"+name+"; echo", want+"\n")
	}

	local := strings.NewReplacer("registry.example/", images.Registry+"/",
		" postgres:17", " "+images.Registry+"/postgres:17")
	m.write("compose.yaml", local.Replace(p.block("yaml")))
	m.write(".env", "DB_PASSWORD=a-long-password")
	m.do("docker compose up -d")
	order("a", "1.4 a")

	m.do("echo '" + p.code("volumes { allow") + "' >>" + m.config)
	harness.FailOn(t, m.Node.Restart(t.Context()))
	steps := p.steps("From the file to a running application", 4)
	for _, s := range steps[:3] {
		m.sees(s)
	}
	order("b", "1.4 a b")

	m.do("echo " + p.code("TAG=") + " >>.env")
	m.sees(steps[3])
	order("c", "1.5 a b c")
	m.do(p.code("instar status") + " && " + p.code("instar logs") + " && " + p.code("instar rollback"))
	order("c", "1.4 a b c")

	t.Log("returning to Compose")
	m.do(p.code("instar service delete -project shop -wait") + " -yes") // a reader answers its question
	directory := m.await(p.code("instar volume show"), `/\S+/volumes/shop-db/data\S*`)[0]
	m.do(strings.Replace(p.find(`(old=\$.*)`), "DIRECTORY", directory, 1))
	m.do(p.code("docker compose up -d"))
	order("d", "1.5 a b c d")
}
