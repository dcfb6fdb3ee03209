package guests

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/distro"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const guide = "docs/start/vms.md"

var guideFile = regexp.MustCompile("(?s)```\\w+\n((?:#!\\S+\n)?# (\\S+)\n.*?)```")

// workshop has what the guide lists: a node with libvirt, Docker and the scanner, and a reader with an empty folder.
// Only the mirror can be reached.
type workshop struct {
	*harness.Cluster
	hosts      *lab.Lab
	hypervisor *hypervisor.Hypervisor
	mirror     *distro.Site
	kernel     distro.Kernel // that the mirror offers
	packages   []string      // that it offers besides a bootable system
	bin, home  string
	page       string // the guide
}

// newWorkshop has the files of a guide in the reader's folder, but no node yet.
func newWorkshop(t *testing.T, page string, packages ...string) *workshop {
	need.Root(t)
	w := &workshop{bin: t.TempDir(), home: t.TempDir(), page: page, packages: packages}
	bin, err := harness.LibvirtBin()
	harness.FailOn(t, err)
	harness.FailOn(t, node.Link(w.bin, bin))
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, w.bin))

	w.mirror, err = distro.Start(t.Context())
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, w.mirror.Stop()) })
	w.kernel, err = w.mirror.PublishKernel(t.Context(), distro.Older, packages...)
	harness.FailOn(t, err)
	harness.FailOn(t, w.mirror.Build(t.Context(), "debian:12", "FROM instar.invalid/base",
		"RUN echo '"+w.mirror.Sources()+"' >/etc/apt/sources.list", `CMD ["bash"]`))

	w.hosts, err = lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, w.hosts.Close()) })
	w.hypervisor, err = hypervisor.StartWrapped(harness.Built.Repository, w.enter, "cpu", "cpuacct")
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, w.hypervisor.Stop()) })

	harness.ScriptIn(t, w.home, "mkdir site; echo a-long-password >backup.password")
	text, err := os.ReadFile(filepath.Join(harness.Built.Repository, page))
	harness.FailOn(t, err)
	for _, file := range guideFile.FindAllStringSubmatch(string(text), -1) {
		path := filepath.Join(w.home, "site", file[2])
		harness.FailOn(t, os.MkdirAll(filepath.Dir(path), 0o755))
		harness.FailOn(t, os.WriteFile(path, []byte(file[1]), 0o600))
	}
	return w
}

func (w *workshop) dockerTarget() string {
	return fmt.Sprintf("compute \"docker\" \"local\" { endpoint = %q }\n", w.mirror.Engine.Endpoint)
}

func (w *workshop) enter(command []string) []string { return w.hosts.Enter(1, command) }

func (w *workshop) startNode(t *testing.T, targets string) {
	config := filepath.Join(t.TempDir(), "instard.hcl")
	text := fmt.Sprintf("traffic \"proxy\" \"local\" {}\nmaintenance { root = %q }\n", t.TempDir())
	harness.FailOn(t, os.WriteFile(config, []byte(w.hypervisor.Target()+targets+text), 0o600))
	w.Cluster = harness.StartCluster(t, node.Options{Bin: w.bin, Config: config, Wrap: w.enter}, func(string) {})
	w.AwaitOutput(" healthy", "driver", "show", "libvirt")
}

// try runs a script in the reader's folder.
func (w *workshop) try(script string) (string, error) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), guestPatience)
	defer cancel()
	args := w.enter([]string{"bash", "-ec", script})
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = w.home+"/site", time.Second
	cmd.Env = []string{
		"HOME=" + w.home, "PATH=" + w.bin + ":" + os.Getenv("PATH"), "LANG=C.UTF-8", "INSTAR_ADDR=" + w.Node.Address,
		"DOCKER_HOST=" + w.mirror.Engine.Endpoint, "SITE=http://" + w.hosts.Address(1),
		"BACKUPS=" + w.home + "/backups", "ADVISORIES=" + w.home + "/kernel.json", "PACKAGE=" + w.home + "/instar.deb",
	}

	out, err := cmd.CombinedOutput()
	w.Logf("%s $ %s\n%s", time.Now().Format(time.TimeOnly), script, out[max(0, len(out)-3000):])
	return string(out), err
}

func (w *workshop) sh(script string) string {
	w.Helper()
	out, err := w.try(script)
	harness.FailOn(w.T, err)
	return out
}

// follow types the commands of a section of the guide, and returns all their output.
func (w *workshop) follow(section string) (all string) {
	w.Helper()
	for _, step := range harness.Tour(w.T, w.page, section, 1) {
		if strings.HasPrefix(step.Command, "instar vulnerabilities") { // a test is faster than a reader
			w.AwaitOutput("CVE-2099-0001", "vulnerabilities")
		}
		out, err := w.try(step.Command)
		if err != nil || !step.Pattern().MatchString(out) {
			w.Errorf("got %v, and the page shows:\n%s", err, strings.Join(step.Output, "\n"))
		}
		all += out
	}
	return all
}

func (w *workshop) get(path string) (string, error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: w.hosts.Dial}}
	defer client.CloseIdleConnections()
	response, err := client.Get("http://" + w.hosts.Address(1) + path)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// underLoad runs work while two customers ask for the first page, each five times a second.
func (w *workshop) underLoad(work func()) {
	ctx, cancel := context.WithTimeout(w.Context(), guestPatience)
	var customers sync.WaitGroup
	defer customers.Wait()
	defer cancel()

	for range 2 {
		customers.Go(func() {
			count := 0
			for ; retry.Pause(ctx, 200*time.Millisecond) == nil; count++ {
				if page, err := w.get("/"); page != "hello\n" && page != "changed\n" {
					w.Errorf("request %d gets %q, %v", count, page, err)
					return
				}
			}
			w.Logf("a customer has got %d answers", count)
		})
	}
	work()
}

// All parts share one image, because it takes long to build. Each of the nine guests needs over a minute of a core.
func TestGuestsFromADockerfile(t *testing.T) {
	soak.Only(t, soak.Host)
	w := newWorkshop(t, guide)
	w.startNode(t, w.dockerTarget())

	w.part(t, "guide", w.followGuide)
	w.part(t, "restore", func() { w.restoreOnAnEmptyNode(t) })
	w.part(t, "likeness", w.compareWithContainer)
	w.part(t, "entrypoint", w.prepareBeforeServices)
}

// part runs a subtest, so that the next one runs also after its failure.
func (w *workshop) part(t *testing.T, name string, run func()) {
	c := w.Cluster
	defer func() { c.T, w.T = t, t }()
	t.Run(name, func(t *testing.T) {
		c.T = t
		run()
	})
}

func (w *workshop) followGuide() {
	// The plan prints the very line of the guide.
	refusal, _ := w.try("cp -r . ../plain; cd ../plain; sed -i /apt-get/d Dockerfile; instar plan site.hcl")
	w.MustContain(strings.Join(strings.Fields(refusal), " "), strings.TrimSpace(w.sh("grep linux-image Dockerfile")))

	w.MustContain(w.follow("1. Build and release"), "Linux "+w.kernel.Release)
	w.sh("instar logs site; curl -fs $SITE")
	w.MustContain(w.sh("instar apply -yes site.hcl"), "nothing to change")

	w.underLoad(func() {
		out := w.follow("2. Release a change, and roll it back")
		if !regexp.MustCompile(`uploaded \S+ sent ([\d.]+ (Ki)?B|[0-4]\.\d MiB) of`).MatchString(out) {
			w.Error("the edit has not sent less than 5 MiB")
		}
	})
	w.MustContain(w.follow("3. Scale"), "requests")
	w.follow("4. Back up, and prove it")

	w.patchKernel()
	w.follow("6. Show the auditor")
}

// publishFix lets the mirror offer a newer kernel, and writes an advisory against the older one.
func (w *workshop) publishFix() {
	var err error
	w.kernel, err = w.mirror.PublishKernel(w.Context(), distro.Newer, w.packages...)
	harness.FailOn(w.T, err)
	advisory := strings.Replace(kernelAdvisory, "6.1.2-1", w.kernel.Version, 1)
	harness.FailOn(w.T, os.WriteFile(w.home+"/kernel.json", []byte(advisory), 0o600))
}

func (w *workshop) patchKernel() {
	w.publishFix()
	w.MustContain(w.follow("5. Patch the kernel"), "Linux "+w.kernel.Release)
	if bill := w.Must("sbom", "show", "site"); strings.Count(bill, "linux-image-6") != 1 {
		w.Errorf("want one kernel:\n%s", bill)
	}
	w.Await("no finding is left", func() bool {
		out := w.Must("vulnerabilities")
		return !strings.Contains(out, "CVE-2099-0001") && !strings.Contains(out, "site")
	})
}

// restoreOnAnEmptyNode needs the derived image from the backup: the new node has no Docker.
func (w *workshop) restoreOnAnEmptyNode(whole *testing.T) {
	w.sh("instar backup create")
	harness.FailOn(w.T, w.Node.Teardown(w.Context()))
	harness.FailOn(w.T, os.RemoveAll(w.hypervisor.Dir+"/storage"))

	part := w.T
	w.startNode(whole, "")
	w.T = part
	w.sh("instar backup restore -all -yes -repository $BACKUPS -password-file ~/backup.password")
	harness.FailOn(w.T, waittest.Poll(w.Context(), guestPatience, "the guest answers", func() error {
		_ = retry.Pause(w.Context(), time.Second) // the guest needs the processor
		_, err := w.get("/")
		return err
	}))
	w.MustContain(w.sh("curl -s $SITE/cgi-bin/visit"), "visit 3, as www-data on Linux "+w.kernel.Release)
}
