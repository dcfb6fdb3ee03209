package rollouts

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mobyclient "github.com/moby/moby/client"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/clock"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// updatedShop is a cluster whose images come from a real registry, through a proxy that counts and can fail.
type updatedShop struct {
	*harness.DockerCluster
	registry *dockertest.Registry
	clocks   *clock.Clocks
	ahead    time.Duration
	host     string // of the proxy
	requests atomic.Int64
	status   atomic.Int64 // with which the proxy answers; 0: it asks the registry
}

func startUpdatedShop(t *testing.T) *updatedShop {
	t.Helper()
	if !clock.Supported() {
		t.Skip("the wall clock of a process can be set on linux with amd64 only")
	}
	s := &updatedShop{clocks: clock.New(t.TempDir())}
	bin := filepath.Join(t.TempDir(), "bin")
	harness.FailOn(t, clock.Build(t.Context(), harness.Built.Repository, node.Variant{Bin: harness.Built.Bin, Out: bin}))
	options := node.Options{Bin: bin, Wrap: func(command []string) []string { return s.clocks.Wrap(1, command) }}
	s.DockerCluster = harness.StartDockerCluster(t, `traffic "proxy" "local" {}`, options)

	var err error
	s.registry, err = s.Engine.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, s.registry.Stop()) })

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.registry.Host})
	listener, err := net.Listen("tcp", s.Engine.Gateway+":0")
	harness.FailOn(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Minute}}
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" { // that only asks how to log in
			s.requests.Add(1)
		}
		if status := s.status.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		proxy.ServeHTTP(w, r)
	})
	server.Start()
	t.Cleanup(server.Close)
	s.host = listener.Addr().String()
	return s
}

// push gives names of the registry a new image, whose shop calls itself version.
func (s *updatedShop) push(version string, isBroken bool, names ...string) {
	s.Helper()
	program, err := os.ReadFile(s.Program)
	harness.FailOn(s.T, err)
	changes := []string{`ENTRYPOINT ["/shop"]`, "ENV SHOP_VERSION=" + version}
	if isBroken {
		changes = append(changes, "ENV SHOP_ERRORS=1")
	}

	const local = "instar/pushed:1"
	_, err = s.Engine.Import(s.Context(), local, []dockertest.File{{Path: "shop", Data: program, Mode: 0o755}}, changes...)
	harness.FailOn(s.T, err)
	for _, name := range names {
		_, err = s.registry.Push(s.Context(), s.Engine, local, name)
		harness.FailOn(s.T, err)
	}
	_, err = s.Engine.API.ImageRemove(s.Context(), local, mobyclient.ImageRemoveOptions{})
	harness.FailOn(s.T, err)
}

// declare returns the arguments that apply the shop with the image 1.4.2 and more lines.
func (s *updatedShop) declare(lines string) []string {
	s.Helper()
	file := filepath.Join(s.Dir, "shop.hcl")
	harness.FailOn(s.T, os.WriteFile(file, fmt.Appendf(nil, `service "shop" {
  count = 2
  artifact { source = "%s/shop:1.4.2" }
  compute "docker" { command = ["-listen", ":8080"] }
  port "http" { number = 8080 }
  health "http" {
    path     = "/healthz"
    interval = "500ms"
    failures = 20
  }
  route "shop" { listen = %q }
  rollout {
    bake          = "8s"
    keep_previous = "9s"
  }
  %s
}`, s.host, s.Listen, lines), 0o600))
	return []string{"apply", "-yes", file}
}

// pass lets time pass. Only a daemon that starts follows a jump of the clock at once.
func (s *updatedShop) pass(d time.Duration) {
	s.Helper()
	s.ahead += d
	harness.FailOn(s.T, s.clocks.Set(1, s.ahead))
	s.Restart()
}

// runs returns the versions of the images that the engine's containers have, without those that a rollback keeps warm.
func (s *updatedShop) runs() (versions []string) {
	s.Helper()
	serving := s.Serving()
	list, err := s.Engine.API.ContainerList(s.Context(), mobyclient.ContainerListOptions{})
	harness.FailOn(s.T, err)
	for _, container := range list.Items {
		if _, serves := serving[container.Labels["instar.instance"]]; !serves {
			continue
		}
		image, err := s.Engine.API.ImageInspect(s.Context(), container.ImageID)
		harness.FailOn(s.T, err)
		for _, variable := range image.Config.Env {
			if version, is := strings.CutPrefix(variable, "SHOP_VERSION="); is {
				versions = append(versions, version)
			}
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}

func (s *updatedShop) mustRun(version string) {
	s.Helper()
	if got := s.runs(); !slices.Equal(got, []string{version}) {
		s.Fatalf("the containers have %v, want %s\n%s", got, version, s.Must("status"))
	}
}

func (s *updatedShop) awaitRollout(number int) core.Rollout {
	s.Helper()
	s.Await(fmt.Sprint("the end of rollout ", number), func() bool {
		r := s.Rollout()
		return r.Number == number && r.Phase.Done()
	})
	return s.Rollout()
}

func (s *updatedShop) observations() (n int) {
	for _, record := range s.Records() {
		if record.Txn.Meta.HasVerb(core.VerbServicePatchObserve) {
			n++
		}
	}
	return n
}

const releasesUpdates = `patch {
  follow  = "1.4.x"
  updates = "release"
}`

func TestNewerImageIsReleasedAfterItsWait(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := startUpdatedShop(t)
	s.push("first", false, "shop:1.4.2")
	s.Must(s.declare(releasesUpdates)...)

	s.push("withdrawn", false, "shop:1.4.3")
	s.push("too-new", false, "shop:1.5.0")
	s.pass(time.Hour)
	s.AwaitOutput("shop:1.4.3", "status")
	s.MustContain(s.Must("status"), "it is released at")

	// The tag has other content at the end of the wait, so the wait begins again.
	s.push("second", false, "shop:1.4.3")
	s.pass(25 * time.Hour)
	s.Await("the other content is seen", func() bool { return s.observations() == 2 })
	s.MustContain(s.Must("status"), "it is released at")
	s.mustRun("first")

	// A change freeze delays the release.
	policy := filepath.Join(s.Dir, "freeze.hcl")
	harness.FailOn(t, os.WriteFile(policy, []byte(`policy "freeze" {
  level   = "deny"
  require = "change.reason == 'emergency'"
  message = "nothing changes before the sale"
}`), 0o600))
	s.Must("policy", "apply", "-yes", policy)
	s.pass(25 * time.Hour)
	s.AwaitOutput("nothing changes before the sale", "status")
	s.mustRun("first")

	customers := s.Customers(0.2)
	s.Must("policy", "delete", "freeze")
	if r := s.awaitRollout(2); !r.Phase.Good() || !strings.Contains(r.Reason, "min_age is 24h") {
		t.Fatalf("%+v", r)
	}
	if failures := customers.Stop().Failures(10); len(failures) > 0 {
		t.Errorf("requests have failed: %q", failures)
	}
	s.mustRun("second")
	s.Await("the notice ends", func() bool { return !strings.Contains(s.Must("status"), "newer artifact") })

	// A broken image is taken back.
	s.push("broken", true, "shop:1.4.4")
	s.pass(time.Hour)
	s.AwaitOutput("shop:1.4.4", "status")
	s.pass(25 * time.Hour)
	customers = s.Customers(0.2)
	if r := s.awaitRollout(3); !r.Result().IsFailure() {
		t.Fatalf("%+v", r)
	}
	customers.Stop()
	s.AwaitOutput("it was taken back", "status")

	// It stays back, and the first update stays, although the file still declares 1.4.2.
	s.pass(5 * 24 * time.Hour)
	s.AwaitOutput(string(core.ProblemOutdated), "status", "-o", "json")
	s.Must(s.declare(releasesUpdates + "\nenv = { SHOP_BANNER = \"sale\" }")...)
	s.mustRun("second")
	if r := s.Rollout(); r.Number != 4 {
		t.Errorf("%+v", r)
	}

	events := s.Must("events", "-all", "-o", "json")
	if n := strings.Count(events, "has a newer artifact, "+s.host+"/shop:1.4.4"); n != 1 {
		t.Errorf("the broken image was announced %d times:\n%s", n, events)
	}
}

func TestApplyDoesNotSkipTheWaitOfAnImage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := startUpdatedShop(t)
	s.push("first", false, "shop:1.4.2")
	s.Must(s.declare(`patch { updates = "release" }`)...)

	s.push("second", false, "shop:1.4.2")
	s.MustContain(s.Must(s.declare("patch { updates = \"release\" }\nenv = { A = \"1\" }")...), "waits for min_age")
	s.mustRun("first")
	s.AwaitOutput("it is released at", "status")

	const atOnce = "patch {\nupdates = \"release\"\nmin_age = \"0s\"\n}\n"
	s.Must(s.declare(atOnce + `env = { A = "1" }`)...)
	s.mustRun("second")

	s.Must("rollback", "shop", "-yes")
	s.MustContain(s.Must(s.declare(atOnce+`env = { A = "2" }`)...), "was taken back")
	s.mustRun("first")

	refusal := s.MustFail(s.declare(atOnce + `volume "data" { path = "/data" }`)...)
	s.MustContain(refusal, "needs snapshot = true")
}

func TestManyServicesShareTheAnswersOfARegistry(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const services, sources = 1000, 20
	s := startUpdatedShop(t)

	var names []string
	for i := range sources {
		names = append(names, fmt.Sprintf("app%d:1", i))
	}
	s.push("first", false, names...)
	var declared strings.Builder
	for i := range services {
		fmt.Fprintf(&declared, "service \"s%d\" {\ncount = 0\nartifact { source = \"%s/%s\" }\ncompute \"docker\" {}\n"+
			"patch { updates = \"announce\" }\n}\n", i, s.host, names[i%sources])
	}
	s.ApplyDeclarations(declared.String())

	countProblems := func(code core.ProblemCode) int {
		return strings.Count(s.Must("status", "-o", "json"), fmt.Sprintf("%q", code))
	}
	awaitProblems := func(code core.ProblemCode, n int) {
		t.Helper()
		s.Await(fmt.Sprint(n, " problems ", code), func() bool { return countProblems(code) == n })
	}

	s.status.Store(http.StatusTooManyRequests)
	s.pass(time.Hour)
	awaitProblems(core.ProblemUpdatesUnknown, services)

	s.push("second", false, names[0])
	harness.FailOn(t, s.Node.Kill())
	s.status.Store(0)
	s.requests.Store(0)
	harness.FailOn(t, s.Node.Start(t.Context()))
	awaitProblems(core.ProblemUpdatesUnknown, 0)
	awaitProblems(core.ProblemNewerArtifact, services/sources)
	if n := s.requests.Load(); n != sources {
		t.Errorf("the registry has got %d requests for %d sources", n, sources)
	}

	// The same answers again change nothing. The new image of another source shows that the leader has got them.
	written := s.observations()
	s.push("second", false, names[1])
	s.pass(time.Hour)
	awaitProblems(core.ProblemNewerArtifact, 2*services/sources)
	if n := s.observations() - written; n != 1 {
		t.Errorf("%d records for one new image", n)
	}
}
