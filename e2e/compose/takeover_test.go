package compose

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// shopFile names the port of the application nowhere: only its image does.
const shopFile = `x-app: &app
  image: 127.0.0.1:1/app:${TAG}
  init: true
  environment: {PGHOST: db, PGUSER: web, PGDATABASE: postgres, PGPASSWORD: "${DB_PASSWORD}", PGCONNECT_TIMEOUT: 5}
  depends_on: [db]
volumes:
  data:
services:
  nginx:
    image: 127.0.0.1:1/nginx:1
    ports: ["8080:80"]
    volumes: [./nginx.conf:/etc/nginx/nginx.conf:ro]
    depends_on: [app]
  app: *app
  worker:
    <<: *app
    command: [sh, -c, "while sleep 1; do psql -qc 'update orders set done = true where not done'; done"]
  db:
    image: 127.0.0.1:1/postgres:1
    restart: always
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [data:/data]
`

const shopNginx = `user web;
daemon off;
pid /tmp/pid;
events {}
http {
  access_log off;
  server {
    set $port 7001;
    resolver 127.0.0.11 valid=1s;
    location / { proxy_pass http://app:$port; }
  }
}
`

// shopPage adds the order in its query, and lists those that the worker has done.
const shopPage = `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n%s ' "$(cat /www/version)"
[ -z "$QUERY_STRING" ] || psql -qc "create table if not exists orders (name text primary key, done bool);
  insert into orders values ('$QUERY_STRING', false) on conflict do nothing" 2>/dev/null
psql -Atc 'select name from orders where done order by name' 2>&1
`

func (s *site) loadShopImages() {
	first := s.engines[0]
	harness.LoadPostgresImage(s.T, first, "VOLUME /data", "EXPOSE 5432")
	harness.LoadNginxImage(s.T, first)
	for _, version := range []string{"1", "2"} {
		files := append(harness.InstalledFiles(s.T, []string{harness.PostgresPrograms(s.T) + "psql"}),
			harness.ImageFile("www/version", "v"+version), harness.ImageFile("www/cgi-bin/orders", shopPage))
		harness.LoadImage(s.T, first, "app:"+version, files, "EXPOSE 7001", `CMD ["httpd", "-f", "-p", "7001", "-h", "/www"]`)
	}

	s.shell("docker save -o ../images.tar $(docker images --format '{{.Repository}}:{{.Tag}}')")
	for _, other := range s.engines[1:] {
		s.shell("DOCKER_HOST=" + other.Endpoint + " docker load -i ../images.tar")
	}
}

// The life of a project whose compose file is never edited for instar: the take-over, a new tag, a new file, the loss
// of the database's machine, and the loss of all machines.
func TestProjectIsTakenOverAndOutlivesItsMachines(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const orders = "/cgi-bin/orders"
	const hashOriginal = `cd "$(docker volume inspect -f '{{.Mountpoint}}' shop_data)"; tar c . | sha256sum`
	s := newSite(t, 3)
	s.loadShopImages()
	s.at = 1 // not the leader
	s.write("compose.yaml", shopFile)
	s.write("nginx.conf", shopNginx)
	s.write(".env", "\uFEFFTAG=1\r\nDB_PASSWORD=hunter2\r\n")
	s.shell("docker-compose up -d")
	s.awaitPage(orders+"?a", "v1 a")

	on := func(node string) string {
		return "constraint {\nattribute = \"node.name\"\nvalue = \"" + node + "\"\n}"
	}
	overlay := quickly("shop-db", "volume \"data\" {\ncopies = 2\nfailover = \"auto\"\n}") + quickly("shop-worker", "")
	s.write("compose.instar.hcl", overlay+quickly("shop-nginx", on("n1"))+quickly("shop-app", on("n3")))
	s.instar(2, "plan compose.yaml", "can write to engine:shop_data on node n2", "adopts a copy")
	s.instar(1, "apply -yes compose.yaml", "docker compose down")
	s.shell("docker-compose down")
	original := s.shell(hashOriginal)
	s.instar(0, "apply -yes compose.yaml")
	s.awaitPage(orders+"?b", "v1 a b")
	s.instar(0, "plan compose.yaml")

	t.Log("a new tag")
	s.write(".env", "TAG=2\nDB_PASSWORD=hunter2\n")
	s.instar(0, "apply -yes compose.yaml")
	s.awaitPage(orders+"?c", "v2 a b c")

	t.Log("a new file, in which the service with the public port has another name")
	s.write("compose.yaml", strings.Replace(shopFile, "  nginx:", "  front:", 1))
	s.instar(1, "plan compose.yaml", `no service "shop-nginx"`)
	s.write("compose.instar.hcl", overlay+quickly("shop-front", "")+quickly("shop-app", ""))
	s.instar(0, "apply -yes -prune compose.yaml", "deleted shop-nginx")
	s.awaitPage(orders, "v2 a b c")
	if db, err := s.Nodes[0].API.Service(t.Context(), "shop-db", 0); err != nil || db.Service.Revisions != 1 {
		t.Errorf("the database has %d revisions: %v", db.Service.Revisions, err)
	}
	if s.shell(hashOriginal) != original {
		t.Error("the original has changed")
	}

	t.Log("the database's machine is lost")
	s.awaitCopy("shop-db")
	s.shell("ip -n " + filepath.Base(s.engines[1].Namespace()) + " -batch - <<E\nlink set to0 down\nlink set to2 down\nE")
	harness.FailOn(t, s.Nodes[1].Kill())
	harness.FailOn(t, s.engines[1].RemoveContainers(t.Context()))
	s.at = 0
	s.awaitPage(orders+"?d", "v2 a b c d")
	s.instar(0, "plan compose.yaml")

	t.Log("all machines are lost")
	repository, password := harness.ResticPlace(t)
	s.instar(0, "cluster remove n2 -wait")
	s.instar(0, "backup init "+repository+" -password-file "+password)
	s.instar(0, "backup create")
	harness.FailOn(t, s.Teardown(t.Context()))
	harness.FailOn(t, os.RemoveAll(s.Nodes[0].DataDir()))
	s.shell("docker system prune --all --force")
	harness.FailOn(t, s.Nodes[0].StartAgain(t.Context()))
	s.instar(0, "backup restore -all -yes -repository "+repository+" -password-file "+password)
	s.awaitPage(orders+"?e", "v2 a b c d e")
}

// awaitCopy waits until another node has the present data of a service.
func (s *site) awaitCopy(service string) {
	s.Helper()
	now := time.Now()
	waittest.Until(s, "a copy of "+service, func() bool {
		waited := time.Since(now)
		view, err := s.Nodes[0].API.Volume(s.Context(), service, "data")
		return err == nil && slices.ContainsFunc(view.Copies, func(c core.VolumeReplicaView) bool {
			return c.State == core.ReplicaCurrent && c.Age > 0 && c.Age.Std() < waited
		})
	})
}
