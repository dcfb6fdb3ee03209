package compose

import (
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const storyFile = `services:
  web:
    image: 127.0.0.1:1/web:${TAG}
    init: true
    ports: ["8080:80"]
    depends_on: [db]
  db:
    image: 127.0.0.1:1/web:1
    init: true
    restart: always
    command: [httpd, -f, -p, "80", -h, /data]
    volumes: [data:/data]
volumes:
  data:
`

const storyPage = `#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n'
exec wget -qO- http://db/orders
`

// A project that Compose has run is taken over with its data. A good and a bad release then cost no request.
func TestStoryOfAComposeProject(t *testing.T) {
	soak.Only(t, soak.Story)
	t.Parallel()
	s := newSite(t, 1)
	for _, tag := range []string{"1", "2"} {
		harness.LoadImage(t, s.engines[0], "web:"+tag, []dockertest.File{
			harness.ImageFile("www/index.html", "hello from "+tag),
			harness.ImageFile("www/cgi-bin/orders", storyPage),
		}, "EXPOSE 80", `CMD ["httpd", "-f", "-p", "80", "-h", "/www"]`)
	}
	harness.LoadImage(t, s.engines[0], "web:bad", nil, "EXPOSE 80", `CMD ["sh", "-c", "exit 1"]`)
	s.write("compose.yaml", storyFile)
	s.write("compose.instar.hcl", quickly("shop-web", "")+quickly("shop-db", ""))
	s.write(".env", "TAG=1\n")

	s.shell(`docker-compose run --rm -T db sh -c 'echo first order >/data/orders'; docker-compose down`)
	s.instar(0, "apply -yes compose.yaml")
	s.wantPage("/cgi-bin/orders", "first order\n")

	customers := harness.StartCustomers(nil, []string{s.engines[0].Address + ":8080"})
	defer customers.Leave(t)
	s.instar(0, "apply -yes -var TAG=2 compose.yaml")
	s.wantPage("/", "hello from 2")

	impatient := "service \"shop-web\" {\nrollout { progress_deadline = \"15s\" }\n}\n"
	s.write("compose.instar.hcl", impatient+quickly("shop-db", ""))
	s.instar(1, "apply -yes -var TAG=bad compose.yaml", "shop-web/3 failed")
	s.wantPage("/", "hello from 2")
	s.wantPage("/cgi-bin/orders", "first order\n")
}

// wantPage does not wait: a command that has ended has done its work (I13).
func (s *site) wantPage(path, want string) {
	s.Helper()
	if got := harness.Fetch(s.T, "http://"+s.engines[s.at].Address+":8080"+path); got != want {
		s.Fatalf("%s answers %q, want %q", path, got, want)
	}
}
