package drivers

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const runsImage = `compute "docker" {}`

func startEngines(t *testing.T, number int) (engines []*dockertest.Engine) {
	for range number {
		engine, err := dockertest.StartSparing(context.Background(), "--iptables=false")
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
		engines = append(engines, engine)
	}
	return engines
}

// withEngines gives a cluster one voter for each engine.
func withEngines(engines ...*dockertest.Engine) func(*node.ClusterOptions) {
	return func(o *node.ClusterOptions) {
		o.Voters = len(engines)
		o.NodeConfig = func(i int) string {
			return fmt.Sprintf("compute \"docker\" \"local\" {\n  endpoint = %q\n  address  = %q\n}\n",
				engines[i-1].Endpoint, engines[i-1].Address)
		}
	}
}

// buildVersion makes an image with a version in /version, and random data.
func buildVersion(t *testing.T, e *dockertest.Engine, name, version string, size int) string {
	id, err := e.Busybox(t.Context(), name, []dockertest.File{
		{Path: "version", Data: []byte(version), Mode: 0o644}, {Path: "data", Data: randomBytes(size), Mode: 0o644},
	}, `CMD ["sh", "-c", "trap exit TERM; sleep 3600 & wait"]`)
	harness.FailOn(t, err)
	return id
}

// atEngine runs a script whose command docker uses an engine.
func (l *laptop) atEngine(e *dockertest.Engine, script string) string {
	l.Helper()
	return harness.ScriptIn(l.T, l.dir, "export DOCKER_CONTEXT= DOCKER_BUILDKIT=0 DOCKER_HOST="+e.Endpoint+"\n"+script)
}

// awaitVersions waits until the versions of all containers of the engines, joined, are want.
func (l *laptop) awaitVersions(want string, engines ...*dockertest.Engine) {
	l.Helper()
	waittest.For(l, "the versions "+want, func() error {
		got := ""
		for _, e := range engines {
			got += l.atEngine(e, `for c in $(docker ps -q); do docker exec $c cat /version || true; done`)
		}
		if got != want {
			return fmt.Errorf("the containers have %q", got)
		}
		return nil
	})
}

// Each node has its own engine, and a policy requires signatures. After the loss of the registry, a service is rolled
// back, scaled, failed over, and restored on an empty machine.
func TestImagesOutliveTheirRegistry(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	all := startEngines(t, 5)
	engines, builder, empty := all[:3], all[3], all[4]
	registry, err := builder.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, registry.Stop()) })
	l := newLaptop(t, withEngines(engines...))
	key := l.requireSignatures()
	for _, version := range []string{"1", "2"} {
		name, err := registry.Push(t.Context(), builder, buildVersion(t, builder, "job", version, 1<<20), "job:"+version)
		harness.FailOn(t, err)
		l.declare(name, runsImage)
		digest := regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindString(l.run(1, "plan job.hcl", "is not signed"))
		harness.FailOn(t, registry.SignBundled(t.Context(), key, "job", digest))
		l.run(0, "apply -yes job.hcl")
	}
	l.awaitCopies(2, l.Names...)
	l.awaitVersions("2", engines...)
	harness.FailOn(t, registry.Stop())
	for _, e := range engines {
		l.atEngine(e, "docker system prune --all --force")
	}

	l.run(0, "rollback job -yes")
	l.awaitVersions("1", engines...)
	l.run(0, "service scale job 3 -wait")
	for _, e := range engines {
		l.awaitVersions("1", e)
	}
	repository, password := harness.ResticPlace(t)
	l.run(0, "backup init "+repository+" -password-file "+password)
	l.run(0, "backup create")
	l.run(0, "backup files", "images/")
	harness.FailOn(t, l.Nodes[0].Kill())
	l.awaitVersions("111", engines[1:]...)

	harness.FailOn(t, l.Teardown(t.Context()))
	l = newLaptop(t, withEngines(empty))
	harness.FailOn(t, l.Nodes[0].Teardown(t.Context())) // it has begun a cluster
	harness.FailOn(t, os.RemoveAll(l.Nodes[0].DataDir()))
	harness.FailOn(t, l.Nodes[0].StartAgain(t.Context()))
	l.run(0, "backup restore -all -yes -repository "+repository+" -password-file "+password)
	l.awaitVersions("111", empty)
	l.awaitCopies(2, "n1")
}

// The classic store cannot give back the manifest of a pulled image, so there is no copy without the registry.
func TestImageWithoutCopyIsReported(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engine := startEngines(t, 1)[0]
	registry, err := engine.StartRegistry(t.Context(), false)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, registry.Stop()) })
	l, name := newLaptop(t, withEngines(engine)), registry.Host+"/job:1"
	buildVersion(t, engine, name, "1", 0)
	pinned := l.atEngine(engine, "docker push "+name+" >/dev/null; docker inspect -f '{{index .RepoDigests 0}}' "+name)
	harness.FailOn(t, registry.Stop())
	l.declare(strings.TrimSpace(pinned), runsImage)
	l.run(0, "apply -yes job.hcl")
	l.awaitOutput("cluster status", "the artifact of job has no copy on n1")
	repository, password := harness.ResticPlace(t)
	l.run(0, "backup init "+repository+" -password-file "+password)
	l.run(1, "backup create", "is saved, but lacks artifacts")
}

// The images of the client's engine are uploaded: by name, from the build of a compose file, and as an archive.
func TestUploadOfImage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engines := startEngines(t, 3)
	own, nodes := engines[2], engines[:2]
	l, name := newLaptop(t, withEngines(nodes...)), startDenyingRegistry(t, own)+"/job"
	l.at, l.env = 1, []string{"DOCKER_HOST=" + own.Endpoint}
	l.declare(name+":1", runsImage+"\ncount = 2")
	l.run(1, "plan job.hcl", "this machine cannot upload it")
	const size = 64 << 20
	id := buildVersion(t, own, name+":1", "1", size)
	l.run(0, "apply -yes job.hcl", "/uploaded/job/job:1", id[:15])
	l.awaitVersions("1", nodes[1])
	l.run(0, "plan job.hcl")
	l.declare(id, runsImage)
	l.run(0, "plan job.hcl")

	l.write("version", "2")
	l.write("Dockerfile", "FROM "+name+":1\nCOPY version /version\n")
	l.write("compose.yml", "services:\n  job: {build: ., image: '"+name+":2'}\n")
	l.run(0, "import compose -name shop")
	l.run(2, "plan shop.hcl", "uploaded "+name+":2", "is built from ./")
	sent := l.intercept(func(*http.Request) bool { return true })
	l.declare(name+":2", runsImage)
	l.run(2, "plan job.hcl", "is uploaded from "+name+":2")
	if sent.Load() > size/4 {
		t.Errorf("%d bytes were sent for a layer with one byte", sent.Load())
	}

	l.atEngine(own, "docker save -o job.tar "+name+":2; head -c 5M job.tar >cut.tar")
	l.declare("./cut.tar", runsImage)
	l.run(1, "apply -yes job.hcl", "not a complete tar archive")
	l.declare("./job.tar", runsImage)
	l.run(0, "apply -yes job.hcl")
	l.awaitVersions("22", nodes...)
}

// An image is uploaded through a follower, copied to it, loaded and backed up. No process holds it in memory.
func TestMemoryDoesNotGrowWithImage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	engines := startEngines(t, 3)
	l, name := newLaptop(t, withEngines(engines[:2]...)), startDenyingRegistry(t, engines[2])+"/job:1"
	l.at, l.env = 1, []string{"DOCKER_HOST=" + engines[2].Endpoint}
	l.declare(name, runsImage)
	repository, password := harness.ResticPlace(t)
	l.run(0, "backup init "+repository+" -password-file "+password)
	var peaks [2]map[string]int
	for i, size := range []int{64 << 20, 512 << 20} {
		buildVersion(t, engines[2], name, "1", size)
		peaks[i] = map[string]int{}
		apply := l.command("apply -yes job.hcl")
		apply.Stderr = t.Output()
		harness.FailOn(t, apply.Start())
		harness.FailOn(t,
			waittest.Poll(t.Context(), harness.MembersLimit, "the end of the client", waittest.Check(func() bool {
				peak := peakMiB(strconv.Itoa(apply.Process.Pid))
				peaks[i]["client"] = max(peaks[i]["client"], peak)
				return peak == 0
			})))
		harness.FailOn(t, apply.Wait())
		l.awaitCopies(i+1, l.Names...)
		l.run(0, "backup create")
		for j, n := range l.Nodes {
			peaks[i][l.Names[j]] = peakMiB(strconv.Itoa(n.Pid()))
			driver := harness.ScriptIn(t, l.dir, fmt.Sprintf("pgrep -P %d -f docker", n.Pid()))
			peaks[i]["driver of "+l.Names[j]] = peakMiB(strings.TrimSpace(driver))
		}
		t.Logf("peak MiB with an image of %d MiB: %v", size>>20, peaks[i])
	}
	for process, small := range peaks[0] {
		if large := peaks[1][process]; small == 0 || large > small+128 {
			t.Errorf("%s: %d MiB with the small image, and %d MiB with the large one", process, small, large)
		}
	}
}

// peakMiB returns the highest resident memory of a process, or 0 after its end.
func peakMiB(pid string) (size int) {
	status, _ := os.ReadFile(filepath.Join("/proc", pid, "status"))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &size)
	return (size + 1023) / 1024
}
