package compose

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const builtProject = `services:
  web:
    build: web
    init: true
    ports: ["8080:80"]
    deploy: {replicas: 2}
    depends_on: [api]
  api:
    build:
      context: api
      target: final
      args: [GREETING]
      secrets: [token]
      network: none
    init: true
    expose: ["80"]
    healthcheck: {test: wget -qO- http://127.0.0.1/, interval: 1s}
    deploy: {replicas: 2}
    depends_on: [db]
  db:
    image: 127.0.0.1:1/postgres:1
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [data:/data]
volumes:
  data:
secrets:
  token: {environment: NPM_TOKEN}
`

// The small file is in the same layer as the large one.
const webDockerfile = `FROM 127.0.0.1:1/base:1
COPY . /www
CMD ["httpd", "-f", "-p", "80", "-h", "/www"]
`

const apiDockerfile = `FROM 127.0.0.1:1/base:1 AS final
ARG GREETING
COPY version /www/
RUN --mount=type=secret,id=token cat /run/secrets/token; echo; echo $GREETING $(cat /www/version) \
  $(wc -c </run/secrets/token) >/www/index.html; test "$(cat /www/version)" != broken
CMD ["httpd", "-f", "-p", "80", "-h", "/www"]

FROM final
RUN exit 1
`

// laptop is a client with an engine of its own, which is no node.
type laptop struct {
	*site
	engine *dockertest.Engine
	env    []string
}

func (s *site) newLaptop(start engineStarter) *laptop {
	engine, err := start(context.Background())
	dockertest.Need(s.T, err)
	s.Cleanup(func() { harness.FailOn(s.T, engine.Stop()) })
	harness.LoadImage(s.T, engine, "base:1", []dockertest.File{{Path: "bin/test", Link: "busybox"}})
	env := []string{"DOCKER_HOST=" + engine.Endpoint, "DOCKER_CONFIG=" + s.TempDir()}
	return &laptop{site: s, engine: engine, env: env}
}

// withBuildKit uses Debian's client, which needs no plugin for that.
func (l *laptop) withBuildKit() *laptop {
	l.env = append(l.env, "PATH=/usr/bin:"+os.Getenv("PATH"))
	return l
}

// newCurrentLaptop has today's Docker: buildx, and the containerd store.
func (s *site) newCurrentLaptop() *laptop {
	l := s.newLaptop(dockertest.StartNewest)
	env, err := dockertest.NewestClient(s.TempDir())
	harness.FailOn(s.T, err)
	l.env = append(l.env, env...)
	return l
}

func (s *site) newClassicLaptop() *laptop { return s.newLaptop(dockertest.Start).withBuildKit() }

// script is site.shell on the laptop.
func (l *laptop) script(text string) string {
	l.Helper()
	return l.shell("export '" + strings.Join(l.env, "' '") + "'\n" + text)
}

// run is site.instar on the laptop.
func (l *laptop) run(code int, line string, texts ...string) string {
	l.Helper()
	l.site.env = l.env
	defer func() { l.site.env = nil }()
	return l.instar(code, line, texts...)
}

func (s *site) writeBuiltProject() {
	s.shell("mkdir -p web/cgi-bin api")
	// The content decides where the pieces of an upload end, and so what a change costs. Hence it is always the same.
	large := make([]byte, 40<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // it never fails
	s.write("web/a-large-file", string(large[:20<<20]))
	s.write("web/more", string(large[20<<20:]))

	s.write("web/Dockerfile", webDockerfile)
	s.write("web/.dockerignore", "*.log\n")
	s.write("web/index.html", "hello from 0")
	s.write("web/cgi-bin/api", strings.Replace(storyPage, "db/orders", "api/", 1))
	s.write("api/Dockerfile", apiDockerfile)
	s.write("api/version", "0")
	s.write("compose.yaml", builtProject)
	s.write("compose.instar.hcl", quickly("shop-web", "")+quickly("shop-api", "")+quickly("shop-db", harness.OnNode("n3")))
	s.write(".env", "DB_PASSWORD=hunter-db\nNPM_TOKEN=hunter-npm\nGREETING=api\n")
	s.shell(`chmod +x web/cgi-bin/api; printf '%s\n' a-large-file more .env >.gitignore; git init -q .; git add .
		git -c user.name=Ann -c user.email=ann@example.com commit -qm first`)
}

var sentRE = regexp.MustCompile(`uploaded shop-web: sent ([\d.]+) (B|KiB|MiB) of 4\d`)

func TestProjectIsBuiltAndReleased(t *testing.T) {
	soak.Only(t)
	buildAndRelease(t, (*site).newClassicLaptop, (*site).newCurrentLaptop)
}

func TestProjectIsBuiltWithTodaysDocker(t *testing.T) {
	soak.Only(t)
	buildAndRelease(t, (*site).newCurrentLaptop, (*site).newClassicLaptop)
}

func buildAndRelease(t *testing.T, newFirst, newSecond func(*site) *laptop) {
	s := newSiteWith(t, 3, siteOptions{})
	harness.LoadPostgresImage(t, s.engines[2], "EXPOSE 5432")
	s.shell(fmt.Sprintf("docker -H %s save 127.0.0.1:1/postgres:1 >../postgres.tar", s.engines[2].Endpoint))
	for _, other := range s.engines[:2] {
		s.shell("docker -H " + other.Endpoint + " load -i ../postgres.tar")
	}
	s.writeBuiltProject()
	l, commit := newFirst(s), s.shell("git rev-parse HEAD")[:7]

	l.run(0, "apply -yes", "building shop-web from ./web (commit "+commit+")", "shop-api | ")
	s.wantPage("/cgi-bin/api", "api 0 10\n")
	l.run(0, "revision show shop-web", "from commit "+commit+"\n")

	t.Log("three releases under load")
	var addresses []string
	for _, engine := range s.engines {
		addresses = append(addresses, engine.Address+":8080")
	}
	customers := harness.StartCustomers(nil, addresses)
	for _, version := range []string{"1", "22", "333"} {
		s.write("web/index.html", "hello from "+version)
		s.write("api/version", version)
		sent := sentRE.FindStringSubmatch(l.run(0, "apply -yes", "with uncommitted changes"))
		if size, _ := strconv.ParseFloat(sent[1], 64); sent[2] == "MiB" && size >= 2 {
			t.Errorf("a small change has cost %s MiB", sent[1])
		}
		s.wantPage("/", "hello from "+version)
		s.wantPage("/cgi-bin/api", "api "+version+" 10\n")
	}

	t.Log("a failed build changes nothing, and an unchanged source is no release")
	s.write("web/index.html", "never")
	s.write("api/version", "broken")
	l.run(1, "apply -yes", "the build of shop-api has failed", "its last lines", "***")
	s.instar(1, "apply -yes", "cannot be built on this machine", "-no-build")
	s.instar(0, "apply -yes -no-build", "nothing to change")

	s.write("web/index.html", "hello from 333")
	s.write("api/version", "333")
	s.write("web/ignored.log", "no part of the context")
	l.run(0, "plan", "is unchanged since revision 4")
	s.instar(0, "plan", "is unchanged since revision 4")
	newSecond(s).run(0, "apply -yes", "nothing to change")
	s.wantPage("/", "hello from 333")
	customers.Leave(t)

	s.instar(0, "audit export ../audit")
	s.shell("! grep -r hunter-npm ../audit")
	s.queryThroughAForwardedPort()
}

// queryThroughAForwardedPort uses n1, and the database is on n3.
func (s *site) queryThroughAForwardedPort() {
	forward := exec.CommandContext(s.Context(), s.Nodes[0].Binary("instar"), "port-forward", "shop-db", "0:5432")
	forward.Env = s.Nodes[0].Environment()
	out, err := forward.StdoutPipe()
	harness.FailOn(s.T, err)
	harness.FailOn(s.T, forward.Start())
	defer func() { _, _ = forward.Process.Signal(os.Interrupt), forward.Wait() }()

	line, err := bufio.NewReader(out).ReadString('\n')
	harness.FailOn(s.T, err)
	_, port, err := net.SplitHostPort(strings.Fields(line)[0])
	harness.FailOn(s.T, err)

	psql := filepath.Join(harness.PostgresPrograms(s.T), "psql")
	got := s.shell(psql + " -Atc 'select 6 * 7' postgres://web:hunter-db@127.0.0.1:" + port + "/postgres")
	if got != "42\n" {
		s.Errorf("psql prints %q", got)
	}
}

// A folder with a Dockerfile needs two commands, with Docker and with Podman.
func TestDockerfileBecomesAService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSiteWith(t, 1, siteOptions{})
	l := s.newLaptop(dockertest.Start)
	s.write("Dockerfile", webDockerfile+"EXPOSE 80\n")
	s.write("package.json", `{"scripts": {"start": "node app.js"}}`)
	s.write("index.html", "first")
	s.write(".env", "PASSWORD=hunter2")

	l.run(0, "init -listen :8080", "an image (Dockerfile)", ".dockerignore")
	s.shell(`sed -i 's/"10s"/"0s"/; s/^service.*/&\n  grace = "1s"/' instar.hcl`)
	l.run(0, "apply -yes", "building instar-shop from ./")
	s.wantPage("/", "first")
	if page := harness.Fetch(t, "http://"+s.engines[0].Address+":8080/.env"); strings.Contains(page, "hunter") {
		t.Error("the image has .env")
	}

	t.Log("a newer base image is a release")
	harness.LoadImage(t, l.engine, "base:1", []dockertest.File{harness.ImageFile("www/patched", "yes")})
	l.run(0, "apply -yes", "revision 2 serves")
	s.wantPage("/patched", "yes")

	t.Log("Podman builds, on a machine without docker")
	path, err := node.TempDir() // Podman refuses a long path
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(path)) })
	s.shell(fmt.Sprintf(`docker -H %s save 127.0.0.1:1/base:1 >../base.tar; cd %s
		printf '#!/bin/sh\nunset CONTAINER_HOST; PATH=/usr/bin:/usr/sbin exec unshare -n podman --root %[2]s/root \
		--runroot %[2]s/run --storage-driver vfs --cgroup-manager cgroupfs --events-backend none "$@"' >podman
		chmod +x podman; ./podman load -i %s/../base.tar`, l.engine.Endpoint, path, s.dir))
	l.env = []string{"PATH=" + path}
	l.run(0, "apply -yes", "nothing to change")
	s.write("index.html", "second")
	l.run(0, "apply -yes", "revision 3 serves")
	s.wantPage("/", "second")
}
