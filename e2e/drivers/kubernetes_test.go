package drivers

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// kubernetesShop has a route through each data plane: the proxy, kube-proxy, and a gateway.
const kubernetesShop = `
variable "version" { type = string }
variable "user" { default = 1000 }
variable "smoke" { default = "shop" }
variable "error_rate" { default = 0 }

service "shop" {
  count = 2
  artifact { source = "127.0.0.1:5000/shop:1" }
  compute "kubernetes" {
    command = ["-listen", ":${port.http}"]
    user    = var.user
  }
  port "http" {}
  env = { SHOP_VERSION = var.version }
  health "http" {
    path        = "/healthz"
    interval    = "500ms"
    timeout     = "10s"
    healthy_for = "400ms"
    failures    = 20
  }
  route "shop" {
    listen = "127.0.0.1:8080"
    drain  = "5s"
  }
  route "inside" {
    driver = "kubernetes"
    target = "service"
    listen = "inside.instar.svc:80"
    drain  = "3s"
  }
  route "outside" {
    driver = "kubernetes"
    target = "gateway"
    listen = "127.0.0.1:8000"
    drain  = "3s"
  }
  rollout {
    bake              = "1s"
    keep_previous     = "1s"
    progress_deadline = "4m"
    max_error_rate    = var.error_rate
    smoke {
      route = var.smoke
      path  = "/api/products"
    }
  }
}
`

// kubernetesHost is a host with a Kubernetes cluster.
type kubernetesHost struct {
	*lab.Lab
	dir, bin string
	env      []string
	input    io.Writer
	ready    *bufio.Reader
}

func kubernetesStart(t *testing.T) *kubernetesHost {
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	k := &kubernetesHost{dir: dir, bin: filepath.Join(dir, "bin")}
	harness.FailOn(t, node.Link(k.bin, harness.Built.Bin))
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", k.bin+"/", "./cmd/...")
	build.Dir = filepath.Join(harness.Built.Repository, "plugins/kubernetes")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	harness.FailOn(t, build.Run())
	install := exec.Command(filepath.Join(harness.Built.Repository, ".ci/kubernetes"))
	install.Stderr = os.Stderr
	programs, err := install.Output()
	harness.FailOn(t, err)
	k.env = append(os.Environ(), "HOME="+dir, "KUBECONFIG=",
		"PATH="+k.bin+":"+strings.TrimSpace(string(programs))+":"+os.Getenv("PATH"))

	k.Lab, err = lab.New(t.Context(), 2) // the second is for an instard outside the cluster
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, k.Close()) })
	cmd := k.command("plugins/kubernetes/testdata/cluster", dir)
	cmd.Env, cmd.Stderr = nil, os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	harness.FailOn(t, errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { harness.FailOn(t, errors.Join(in.Close(), cmd.Wait())) })
	k.input, k.ready = in, bufio.NewReader(out)
	k.awaitReady(t)
	k.run(t, "install", "-D", filepath.Join(dir, "admin"), filepath.Join(dir, ".kube/config"))
	return k
}

func (k *kubernetesHost) awaitReady(t *testing.T) {
	_, err := k.ready.ReadString('\n')
	harness.FailOn(t, err)
}

func (k *kubernetesHost) command(words ...string) *exec.Cmd {
	// Unlike `ip netns exec`, nsenter does not hide the control groups.
	cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + k.Wrap(1, nil)[3]}, words...)...)
	cmd.Dir, cmd.Env = harness.Built.Repository, k.env
	return cmd
}

func (k *kubernetesHost) run(t *testing.T, words ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := k.command(words...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", words, err, out, &stderr)
	}
	return string(out)
}

func (k *kubernetesHost) serviceAddress(t *testing.T, name string) string {
	return k.run(t, "kubectl", "get", "service", name, "-o", "jsonpath={.spec.clusterIP}:80")
}

// awaitPage waits until an address answers with a text.
func (k *kubernetesHost) awaitPage(t *testing.T, address, text string) {
	(&harness.Cluster{T: t}).Await(address+" answers with "+text, func() bool {
		out, err := k.command("curl", "--silent", "--max-time", "5", "--noproxy", "*", address).Output()
		return err == nil && strings.Contains(string(out), text)
	})
}

// TestKubernetes runs both drivers with a real cluster.
func TestKubernetes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	k := kubernetesStart(t)
	var page sync.WaitGroup
	page.Go(func() { t.Run("page", k.followPage) })
	t.Run("shop", func(t *testing.T) { k.replaceShop(t, page.Wait) })
	page.Wait()
}

// followPage runs the commands of docs/drivers/kubernetes.md. Only the directories and the registry differ.
func (k *kubernetesHost) followPage(t *testing.T) {
	const example = "examples/kubernetes/instard.hcl"
	config := filepath.Join(k.dir, "page.hcl")
	here := strings.NewReplacer("/tmp/", k.dir+"/p-", example, config)
	harness.FailOn(t, os.WriteFile(config, []byte(here.Replace(k.run(t, "cat", example))), 0o600))
	shell := harness.StartShell(t, k.command("env", "INSTAR_VAR_image=127.0.0.1:5000/busybox:1", "bash"))
	t.Cleanup(func() {
		shell.Type("kill %1; wait")
		k.run(t, "instard", "teardown", "-yes", "-data-dir", here.Replace("/tmp/instar"))
		if left := k.run(t, "kubectl", "get", "pods,instances,services", "-o", "name",
			"-l", "instar.target=main"); left != "" {
			t.Errorf("the teardown has left %s", left)
		}
	})
	for _, s := range harness.Tour(t, "docs/drivers/kubernetes.md", "Try it", 5) {
		status, out := shell.Type(here.Replace(s.Command))
		if status != "0" || !s.Pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.Command, status, out, strings.Join(s.Output, "\n"))
		}
		if strings.HasPrefix(s.Command, "export ") { // a test is faster than a user
			kubernetesAwaitTargets(t, 2, func() string { _, out := shell.Type("instar driver show kubernetes"); return out })
		}
	}
	k.awaitPage(t, k.serviceAddress(t, "site"), "changed")
}

func kubernetesAwaitTargets(t *testing.T, healthy int, show func() string) {
	(&harness.Cluster{T: t}).Await("the targets are healthy", func() bool {
		return strings.Count(show(), " healthy") >= healthy
	})
}

// replaceShop replaces the shop under load while its drivers are killed, rolls it back, and restarts the API server.
// awaitAlone returns when no other test uses the cluster.
func (k *kubernetesHost) replaceShop(t *testing.T, awaitAlone func()) {
	k.run(t, "plugins/kubernetes/testdata/push", "shop:1", harness.Built.Shop, `["/shop"]`)
	config, shop := filepath.Join(k.dir, "instard.hcl"), filepath.Join(k.dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(shop, []byte(kubernetesShop), 0o600))
	options := node.Options{
		Bin: k.bin, Config: config, Wrap: func(command []string) []string { return k.Wrap(1, command) },
	}
	c := harness.StartCluster(t, options, func(data string) {
		harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, `data_dir = %q
compute "kubernetes" "pods" { kubeconfig = %[2]q }
traffic "proxy" "local" {}
traffic "kubernetes" "service" { kubeconfig = %[2]q }
traffic "kubernetes" "gateway" {
  kubeconfig = %[2]q
  gateway    = "edge"
}
`, data, filepath.Join(k.dir, "instar")), 0o600))
	})
	awaitTargets := func() {
		kubernetesAwaitTargets(t, 3, func() string { _, out := c.Instar("driver", "show", "kubernetes"); return out })
	}
	awaitTargets()
	apply := func(version string, more ...string) []string {
		return append([]string{"apply", "-yes", shop, "-var", "version=" + version}, more...)
	}
	for variable, remedy := range map[string]string{
		"smoke=inside": "a target with a gateway", "error_rate=0.1": "a query of a metrics driver",
	} {
		if code, out := c.Instar(apply("1", "-var", variable)...); code == 0 || !strings.Contains(out, remedy) {
			t.Fatalf("%s: exit code %d, want a refusal with %q\n%s", variable, code, remedy, out)
		}
	}
	c.Await("plan reports what the API server refuses", func() bool { // it ignores a slow server
		_, out := c.Instar("plan", shop, "-var", "version=1", "-var", "user=-1")
		return strings.Contains(out, "runAsUser")
	})
	c.Must(apply("1")...)
	var err error
	c.Listen, err = k.Forward(t.Context(), 1, "127.0.0.1:8080")
	harness.FailOn(t, err)
	customers := c.Customers(0.1)
	loads := map[string]*load.Run{
		"the Service": k.startLoad(t, k.serviceAddress(t, "inside"), load.Fresh),
		"the gateway": k.startLoad(t, "127.0.0.1:8000", load.KeepAlive),
	}

	kubernetesKillDrivers(c, apply("2"))
	k.awaitPods(c, 2)
	awaitTargets()
	c.Must("rollback", "shop")
	before := k.awaitPods(c, 1)

	awaitAlone()
	fmt.Fprintln(k.input)
	k.awaitReady(t)
	awaitTargets()
	if after := k.awaitPods(c, 1); after != before {
		t.Errorf("after a restart of the API server the Pods are %s, want %s", after, before)
	}

	c.Satisfied(customers.Stop())
	for name, run := range loads {
		result := run.Stop()
		t.Logf("%s: %d requests, %d failed", name, len(result.Records), result.Failed())
		if switched := slices.ContainsFunc(result.Records, func(r load.Record) bool { return r.Revision == 2 }); !switched ||
			result.Failed() > 0 {
			t.Errorf("%s: revision 2 has answered: %t; failures: %q", name, switched, result.Failures(5))
		}
	}
	c.Hold(judge.All)
}

func (k *kubernetesHost) startLoad(t *testing.T, address string, kind load.Kind) *load.Run {
	k.awaitPage(t, address+"/api/products", "Enamel mug")
	near, err := k.Forward(t.Context(), 1, address)
	harness.FailOn(t, err)
	run, err := load.Start(t.Context(), load.Config{
		Target: near, RevisionHeader: load.ShopRevisionHeader, Timeout: time.Minute,
		Streams: []load.Stream{{Kind: kind, Rate: 20, Users: 2, Path: "/api/products"}},
	})
	harness.FailOn(t, err)
	t.Cleanup(func() { run.Stop() })
	return run
}

// awaitPods waits until a revision serves alone, checks that the Pods are its instances, and returns their names.
func (k *kubernetesHost) awaitPods(c *harness.Cluster, revision int) string {
	c.Helper()
	c.Await("the rollout is over", func() bool {
		return c.Rollout().Phase.Over() && len(c.Instances()) == 2 && len(c.Serving()) == 2
	})
	pods := k.run(c.T, "kubectl", "get", "pods", "-l", "instar.service=shop", "-o", "jsonpath={.items[*].metadata.name}")
	want := strings.Join(slices.Sorted(maps.Keys(c.Serving())), " ")
	if active := c.Service().Service.Active; active != revision || pods != want {
		c.Fatalf("revision %d is active with the Pods %s, want %d with %s: %+v", active, pods, revision, want, c.Rollout())
	}
	return pods
}

// kubernetesKillDrivers runs a rollout. In each phase it kills the drivers that have work to do.
func kubernetesKillDrivers(c *harness.Cluster, apply []string) {
	pods, routes := []string{"compute_kubernetes_pods"}, []string{
		"traffic_kubernetes_service", "traffic_kubernetes_gateway",
	}
	kills := []struct {
		at      func(core.Event) bool
		targets []string
	}{
		{harness.Enters(core.RolloutProvisioning), pods},
		{harness.Enters(core.RolloutVerifying), routes},
		{harness.Enters(core.RolloutSwitching), routes},
		{harness.Enters(core.RolloutBaking), pods},
		{harness.Enters(core.RolloutRetiring), routes},
		{harness.Desired(core.DesiredDestroy), pods},
	}
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	after := c.Seq()
	done := c.Start(apply...)
	var killed []int
	for event, err := range c.Node.API.Watch(ctx, client.Watch{After: after}) {
		if err != nil {
			c.Fatalf("%d phases were not seen: %v: %+v", len(kills), err, c.Rollout())
		}
		if !kills[0].at(event) {
			continue
		}
		for _, target := range kills[0].targets {
			pid := c.DriverPid(target, killed...)
			killed = append(killed, pid)
			harness.FailOn(c.T, syscall.Kill(pid, syscall.SIGKILL))
		}
		kills = kills[1:]
		if len(kills) == 0 {
			break
		}
	}
	<-done
}
