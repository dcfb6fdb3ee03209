package compose

import (
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// aroundBuild returns the laptop with a docker that runs two scripts, before and after the first build of a tag.
func (l *laptop) aroundBuild(tag, before, after string) *laptop {
	dir, path := l.TempDir(), strings.TrimSpace(l.script("echo $PATH"))
	harness.FailOn(l.T, os.WriteFile(dir+"/docker", fmt.Appendf(nil, `#!/bin/sh -e
PATH='%s'
case "$*" in "build "*"--tag %s "*) mkdir "$0.done" 2>/dev/null || exec docker "$@" ;; *) exec docker "$@" ;; esac
%s
docker "$@"
%s
`, path, tag, before, after), 0o755))

	disturbed := *l
	disturbed.env = append(append([]string{}, l.env...), "PATH="+dir+":"+path)
	return &disturbed
}

func TestReleaseIsWhatItsOwnBuildHasMade(t *testing.T) {
	soak.Only(t)
	s := newSiteWith(t, 1, siteOptions{})
	for i, l := range []*laptop{s.newCurrentLaptop().inCheckout(), s.newLaptop(dockertest.Start).inCheckout()} {
		l.script("mkdir ../other; cp -r . ../other/shop; echo other | tee ../other/shop/lib >../other/shop/page")
		plan := fmt.Sprintf("(cd ../other/shop; %s plan >/dev/null 2>&1 || [ $? = %d ])",
			s.Nodes[0].Binary("instar"), planHasChanges)

		for tag, after := range map[string]string{
			"shop-lib": plan,
			"shop-web": "docker build -q --network none -t shop-web ../other/shop; docker image prune -f",
		} {
			t.Logf("another checkout takes the name %s", tag)
			version := fmt.Sprint(tag, i)
			l.write("lib", version)
			l.write("page", version)
			l.aroundBuild(tag, "", after).run(0, "apply -yes")
			s.wantPage("/lib", version)
			s.wantPage("/page", version)
		}

		t.Log("a file is edited during the build, and the edit is taken back")
		l.write("page", "meant")
		l.aroundBuild("shop-web", "echo slipped in >page", "").run(0, "apply -yes", "changed during the build")
		l.write("page", "meant")
		l.run(0, "apply -yes")
		s.wantPage("/page", "meant")
	}
}

func TestEditThatKeepsSizeAndDateIsReleased(t *testing.T) {
	soak.Only(t)
	s := newSiteWith(t, 1, siteOptions{})
	s.writeSimpleProject("127.0.0.1:1/base:1")
	for i, l := range []*laptop{s.newCurrentLaptop(), s.newClassicLaptop()} {
		for edit := range 2 {
			text := fmt.Sprint("edit ", i, edit)
			s.write("web/index.html", text)
			s.shell("touch -d 2020-01-01 web/index.html")
			l.run(0, "apply -yes")
			s.wantPage("/index.html", text)
		}
	}
}

// writeSimpleProject writes a service that serves the folder web.
func (s *site) writeSimpleProject(base string) {
	s.shell("mkdir -p web")
	s.write("web/Dockerfile", strings.Replace(webDockerfile, "127.0.0.1:1/base:1", base, 1))
	s.write("web/index.html", "first")
	s.write("compose.yaml", `services: {web: {build: web, init: true, ports: ["8080:80"]}}`)
	s.write("compose.instar.hcl", quickly("shop-web", ""))
}

func TestImageIsUsedWithoutABuild(t *testing.T) {
	soak.Only(t)
	s := newSiteWith(t, 1, siteOptions{})
	l := s.newCurrentLaptop()
	s.writeSimpleProject("127.0.0.1:1/base:1")

	l.script("docker build -q -t shop-web web")
	l.run(0, "apply -yes -no-build", "shop-web of this machine")
	l.run(0, "apply -yes -no-build", "nothing to change")
	s.instar(0, "apply -yes -no-build", "nothing to change")
	s.wantPage("/", "first")

	s.write("web/index.html", "second")
	s.write("web/.env", "PASSWORD=hunter2")
	s.newClassicLaptop().run(0, "apply -yes", "the Dockerfile copies .env,")

	t.Log("no hint leads to the stale image of the laptop")
	s.shell("mv web elsewhere")
	if out := l.run(1, "apply -yes", "instar service scale shop-web"); strings.Contains(out, "-no-build") {
		t.Error("the hint offers -no-build")
	}
	s.shell("mv elsewhere web")
	s.wantPage("/", "second")

	t.Log("a second client joins a rollout that has not ended")
	s.write("web/Dockerfile", webDockerfile+"HEALTHCHECK --start-period=1h CMD exit 1\n")
	l.run(0, "apply -yes -detach")
	l.script("docker rmi shop-web; docker builder prune -af")
	l.run(0, "apply -yes -detach", "is unchanged since revision 3")
}

// BuildKit keeps the base images that it downloads out of the engine's list.
func TestBaseImageOfARegistryIsCompared(t *testing.T) {
	soak.Only(t)
	s := newSiteWith(t, 1, siteOptions{})
	classic, current := s.newClassicLaptop(), s.newCurrentLaptop()
	registry, err := classic.engine.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, registry.Stop()) })
	publish := func(version string) {
		classic.loadVersion("base", version)
		_, err := registry.Push(t.Context(), classic.engine, "127.0.0.1:1/base:1", "base:1")
		harness.FailOn(t, err)
	}

	t.Log("without buildx, the engine pulls")
	s.writeSimpleProject(registry.Host + "/base:1")
	for _, version := range []string{"old", "new"} {
		publish(version)
		classic.run(0, "apply -yes")
		s.wantPage("/base", version)
		classic.run(0, "apply -yes", "nothing to change")
	}
	s.instar(0, "revision show shop-web", registry.Host+"/base:1 sha256:")

	t.Log("buildx asks the registry itself, here at an address that no engine reaches")
	front := httptest.NewServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry.Host}))
	defer front.Close()
	_, _, err = registry.PushIndex(t.Context(), "base:all", map[string]string{runtime.GOARCH: "base:1", "s390x": "base:1"})
	harness.FailOn(t, err)
	for _, tag := range []string{"all", "1"} {
		name := front.Listener.Addr().String() + "/base:" + tag
		s.writeSimpleProject(name)
		classic.script("docker tag 127.0.0.1:1/base:1 " + name)
		classic.run(0, "apply -yes")
		if out := current.run(0, "apply -yes", "nothing to change"); strings.Contains(out, "pulling") {
			t.Error("the client has not read the registry")
		}
	}
	publish("newer")
	current.run(1, "plan", "differs from that of revision 4")

	front.Close()
	current.run(0, "apply -yes", "it is unknown whether the base image", "nothing to change")
}
