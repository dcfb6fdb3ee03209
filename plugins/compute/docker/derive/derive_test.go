package derive_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/derive"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newBuilder returns a builder that must leave no container and no volume.
func newBuilder(t *testing.T, e *dockertest.Engine, env map[string]string) *derive.Builder {
	ctx := context.WithoutCancel(t.Context())
	t.Cleanup(func() {
		containers, err := e.API.ContainerList(ctx, client.ContainerListOptions{All: true})
		must(t, err)
		volumes, err := e.API.VolumeList(ctx, client.VolumeListOptions{})
		must(t, err)
		if len(containers.Items)+len(volumes.Items) > 0 {
			t.Errorf("left: %+v, %+v", containers.Items, volumes.Items)
		}
	})
	return &derive.Builder{API: e.API, Container: "derive", Env: env, Log: t.Output()}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%v, want %q", err, text)
	}
}

func TestResultHasOneMoreLayerAndTheSameConfiguration(t *testing.T) {
	soak.Only(t)
	for name, start := range map[string]func(context.Context, ...string) (*dockertest.Engine, error){
		"classic": dockertest.StartSparing, "containerd": dockertest.StartNewest,
	} {
		t.Run(name, func(t *testing.T) {
			e, err := start(context.WithoutCancel(t.Context()))
			dockertest.Need(t, err)
			t.Cleanup(func() { must(t, e.Stop()) })

			for name, changes := range map[string][]string{
				"command": {`CMD ["sleep", "1"]`}, "entry": {`ENTRYPOINT ["sleep"]`}, "nothing": nil,
				"all": {
					`ENTRYPOINT ["sleep"]`, `CMD ["1"]`, "USER web", "ENV A=b", "WORKDIR /tmp", "EXPOSE 80", "VOLUME /data",
					"LABEL a=b",
				},
			} {
				t.Run(name, func(t *testing.T) { checkResult(t, e, name, changes) })
			}
		})
	}
}

func checkResult(t *testing.T, e *dockertest.Engine, name string, changes []string) {
	parent, err := e.Busybox(t.Context(), name+":1", nil, changes...)
	must(t, err)
	_, err = e.API.ContainerCreate(t.Context(), client.ContainerCreateOptions{ // as a crash leaves it
		Name: "derive", Config: &container.Config{Image: parent, Cmd: []string{"true"}},
	})
	must(t, err)

	b := newBuilder(t, e, map[string]string{"http_proxy": "it's $here"})
	b.Network = "none"
	id, err := b.Run(t.Context(), parent, `[ "$(id -u) $http_proxy" = "0 it's \$here" ] && cat && touch /new`)
	must(t, err)

	was, err := e.API.ImageInspect(t.Context(), parent)
	must(t, err)
	is, err := e.API.ImageInspect(t.Context(), id)
	must(t, err)
	if changes == nil {
		is.Config.Cmd = nil
	}
	if len(is.RootFS.Layers) != 2 || len(is.RepoTags) > 0 || fmt.Sprint(was.Config) != fmt.Sprint(is.Config) {
		t.Errorf("layers %v, tags %v\nwas %+v\nis  %+v", is.RootFS.Layers, is.RepoTags, was.Config, is.Config)
	}
}

// Podman's commit ignores the configuration that it is given. Its result would run a shell as root.
func TestImageWithAnotherConfigurationIsRefused(t *testing.T) {
	soak.Only(t)
	e, err := dockertest.StartPodman(context.WithoutCancel(t.Context()))
	dockertest.Need(t, err)
	t.Cleanup(func() { must(t, e.Stop()) })
	parent, err := e.Busybox(t.Context(), "parent:1", nil, `CMD ["sleep", "1"]`, "USER web")
	must(t, err)

	b := newBuilder(t, e, nil)
	b.Network = "none"
	_, err = b.Run(t.Context(), parent, "touch /new")
	wantError(t, err, "this engine cannot derive the image")
}

func startSite(t *testing.T) *distro.Site {
	site, err := distro.Start(t.Context())
	dockertest.Need(t, err)
	t.Cleanup(func() { must(t, site.Stop()) })
	return site
}

func wantOutput(t *testing.T, site *distro.Site, image, script, want string) {
	t.Helper()
	got, err := site.Shell(t.Context(), `docker run --rm --network none "$1" sh -c "$2"`, image, script)
	if err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestApt(t *testing.T) {
	soak.Only(t)
	site := startSite(t)
	must(t, site.Publish(t.Context(), "2"))
	for name, c := range map[string]struct{ line, sources, pkg, failure string }{
		"changed-configuration": {line: "RUN printf mine >/etc/greeting\nUSER nobody\nVOLUME /data\nHEALTHCHECK CMD false"},
		"dead-mirror": {
			sources: "deb [trusted=yes] http://" + site.Engine.Address + ":1 ./",
			failure: "the mirror cannot be read: W: Failed",
		},
		"missing-version": {pkg: "bash", failure: "the mirror offers no upgrade of bash"},
		"held":            {line: "RUN apt-mark hold libgreeting", failure: "the image holds libgreeting"},
		"no-apt":          {line: "RUN rm /usr/bin/apt-get", failure: "no package manager (apt, apk or dnf) for libgreeting"},
		"no-shell":        {line: "RUN rm /bin/sh", failure: "no package manager that can run"},
		"volume":          {line: "VOLUME /usr/lib/greeting", failure: "below the VOLUME /usr/lib/greeting"},
		"invalid-name":    {pkg: "--help", failure: "not a valid name"},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, site.Build(t.Context(), name, "FROM "+distro.Image, c.line))
			b := newBuilder(t, site.Engine, map[string]string{"APT_SOURCES": cmp.Or(c.sources, site.Sources())})
			id, err := b.Upgrade(t.Context(), name, []derive.Package{{Name: cmp.Or(c.pkg, distro.Package), Type: "deb"}})
			if c.failure != "" {
				wantError(t, err, c.failure)
				return
			}

			must(t, err)
			wantOutput(t, site, id, `cat /version /etc/greeting /etc/apt/sources.list
				ls -A / /usr/sbin /var/lib/apt/lists | grep -E 'instar|policy-rc|Packages' || true`, "2mine")
		})
	}
}

// offer begins a script that fills the mirror, with calls of: offer NAME VERSION DEPENDENCY.
const offer = `umask 022; mkdir -p empty/DEBIAN; : >Packages
offer() {
  printf 'Package: %s\nVersion: %s\nDepends: %s\nArchitecture: all\nMaintainer: none\nDescription: none\n' "$@" |
    tee empty/DEBIAN/control >>Packages
  dpkg-deb -Znone --build empty $1.deb
  printf 'Filename: %s\nSize: %s\nSHA256: %.64s\n\n' $1.deb $(wc -c <$1.deb) "$(sha256sum $1.deb)" >>Packages
}
`

func TestAptWithNewDependencies(t *testing.T) {
	soak.Only(t)
	site := startSite(t)
	_, err := site.Shell(t.Context(), offer+"offer tool 1:6.0-1 bash")
	must(t, err)
	must(t, site.Build(t.Context(), "parent", "FROM "+distro.Image, "COPY tool.deb /", "RUN dpkg -i /tool.deb"))
	packages := []derive.Package{{Name: distro.Package, Type: "deb"}, {Name: "tool", Type: "deb"}}

	const major = "tool=1:60.1-1 is another major version"
	for name, c := range map[string]struct{ offers, versions, failure string }{
		"minor":    {offers: "offer tool 1:6.1-1 new; offer libgreeting 1.1 new", versions: "1.1 1:6.1-1"},
		"major":    {offers: "offer tool 1:60.1-1 new", failure: major},
		"indirect": {offers: "offer tool 1:60.1-1 new; offer libgreeting 1.1 'tool (>= 1:60)'", failure: major},
		"others":   {offers: "offer tool 1:60.1-1 new; offer libgreeting 2 bash", versions: "2 1:6.0-1"},
		"unmet":    {offers: "offer tool 1:6.1-1 absent", failure: "apt keeps tool back"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := site.Shell(t.Context(), offer+"offer new 1 bash; "+c.offers)
			must(t, err)
			b := newBuilder(t, site.Engine, map[string]string{"APT_SOURCES": site.Sources()})
			id, err := b.Upgrade(t.Context(), "parent", packages)
			if c.failure != "" {
				wantError(t, err, c.failure)
				return
			}

			must(t, err)
			wantOutput(t, site, id, "dpkg-query -Wf '${Version} ' libgreeting tool", c.versions)
		})
	}
}

// buildRPMs installs version 1 of a package, and puts version 2 into the repository /repo.
const buildRPMs = `RUN for v in 1 2; do \
  printf 'Name: greeting\nVersion: %s\nRelease: 1\nSummary: s\nLicense: MIT\nBuildArch: noarch\n' $v >/spec && \
  printf '%s\n' %description %install 'mkdir -p %{buildroot}/opt; echo %{version} >%{buildroot}/opt/version' \
    %files /opt/version >>/spec && \
  rpmbuild -bb --define '_rpmdir /repo' --define '__os_install_post %nil' /spec || exit; \
done && rpm -i /repo/noarch/greeting-1-* && createrepo_c /repo`

func TestDnf(t *testing.T) {
	soak.Only(t)
	site := startSite(t)
	must(t, site.Import(t.Context(), "instar.invalid/dnf", "createrepo-c", "dnf", "rpm"))
	must(t, site.Build(t.Context(), "parent", "FROM instar.invalid/dnf", buildRPMs))
	upgrade := func(image, url string) (string, error) {
		b := newBuilder(t, site.Engine, map[string]string{"DNF_REPOSITORIES": "[mirror]\ngpgcheck=0\nbaseurl=" + url})
		return b.Upgrade(t.Context(), image, []derive.Package{{Name: "greeting", Type: "rpm"}})
	}

	id, err := upgrade("parent", "file:///repo")
	must(t, err)
	wantOutput(t, site, id, "cat /opt/version", "2")

	_, err = upgrade(id, "file:///repo")
	wantError(t, err, "the mirror offers no upgrade of greeting")
	_, err = upgrade("parent", site.URL+"/gone")
	wantError(t, err, "the mirror cannot be read: Error: Failed")
}
