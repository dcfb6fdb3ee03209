package drivers

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const (
	apiServer   = "127.0.0.1:6443"
	balancerAPI = "127.0.0.1:6444" // the same server, for the traffic target "service"
	podRegistry = "127.0.0.1:5000"
	podNetwork  = "10.201.0.0/16"
	byKubelet   = `health = "kubelet"`
)

// outsider is a Kubernetes cluster whose instard runs on another host, and reaches only the API server and the
// registry.
type outsider struct {
	*kubernetesHost
	cutBalancer, mendBalancer func()
	cuts                      []func() // of all tunnels, which the teardown needs
}

func TestRemoteKubelet(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	k := &outsider{kubernetesHost: kubernetesStart(t)}
	k.run(t, "kubectl", "label", "node", "node", "topology.kubernetes.io/zone=north")
	b := k.newBackend(t)
	b.addScanner(t)
	b.host, b.route = 2, b.route+"\ntarget = \"service\""
	b.workload = strings.NewReplacer(`"20s"`, `"4s"`, "= 20", "= 3").Replace(b.workload)

	t.Cleanup(func() {
		for _, cut := range k.cuts {
			cut()
		}
	})
	k.tunnel(t, apiServer, apiServer)
	k.tunnel(t, podRegistry, podRegistry)
	k.mendBalancer = func() { k.cutBalancer = k.tunnel(t, balancerAPI, apiServer) }
	k.mendBalancer()
	account := filepath.Join(k.dir, "instar")
	second := strings.Replace(k.run(t, "cat", account), apiServer, balancerAPI, 1)
	harness.FailOn(t, os.WriteFile(account+"-balancer", []byte(second), 0o600))

	s := b.startMachine(t, "n1", fmt.Sprintf(`compute "process" "local" {}
compute "kubernetes" "main" {
  kubeconfig = %q
  %s
}
traffic "kubernetes" "service" { kubeconfig = "%[1]s-balancer" }
traffic "kubernetes" "gateway" {
  kubeconfig = %[1]q
  gateway    = "edge"
}
`, account, byKubelet))
	s.holder()
	s.ApplyDeclarations(with(b.service("web", "v-one"), "count = 2") + b.service("job", "v-one"))

	s.step("refusals", k.refuse)
	s.step("canary", k.releaseCanary)
	s.step("eviction", k.evict)
	s.step("balancer", k.loseBalancer)
	s.step("cordon", k.cordon)
	s.step("patch", k.patch)
	s.step("blocked", k.blockChecks)
	s.step("signature", k.sign)
}

// tunnel connects an address on the host of instard to one on the host of the cluster, until cut is called.
func (k *outsider) tunnel(t *testing.T, from, to string) (cut func()) {
	ctx, cancel := context.WithCancel(context.Background())
	listener, err := k.Listen(ctx, 2, "tcp", from)
	harness.FailOn(t, err)
	pass := func(to, from net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = from.Close() })()
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}

	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := k.DialFrom(ctx, 1, "tcp", to)
			if err != nil {
				_ = near.Close()
				continue
			}
			go pass(near, far)
			go pass(far, near)
		}
	}()
	k.cuts = append(k.cuts, func() {
		cancel()
		_ = listener.Close()
	})
	return k.cuts[len(k.cuts)-1]
}

func (k *outsider) podsOf(s *site, service string) []string {
	return slices.DeleteFunc(s.running(), func(id string) bool { return !strings.HasPrefix(id, service+"-") })
}

func (k *outsider) awaitReplaced(s *site, service string, count int, old ...string) {
	s.Helper()
	s.Await(fmt.Sprint(old, " are replaced"), func() bool {
		now := k.podsOf(s, service)
		return len(now) == count && !slices.ContainsFunc(now, func(id string) bool { return slices.Contains(old, id) })
	})
	s.Must("wait", service)
}

// customers sends requests until the returned function is called. None may fail.
func (k *outsider) customers(s *site, address string) (stop func()) {
	run := k.startLoad(s.T, address, load.Fresh)
	return func() {
		result := run.Stop()
		s.Logf("%d requests, %d failed", len(result.Records), result.Failed())
		if result.Failed() > 0 {
			s.Errorf("failures: %q", result.Failures(5))
		}
	}
}

func (k *outsider) refuse(s *site) {
	web := s.backend.service("web", "v-two")
	edit := func(old, next string) string { return strings.Replace(web, old, next+"\n"+old, 1) }
	for reason, text := range map[string]string{
		"needs a target with a gateway": edit("drain =", `host = "shop.example"`),
		"analysis without a query":      strings.Replace(web, `bake = "0s"`, "bake = \"1m\"\nanalysis {}", 1),
		"install metrics-server":        with(web, scaledBy("cpu")),
		"only one readiness probe":      with(web, `health "tcp" {}`),
		"remove status":                 edit("interval", "status = [401]"),
	} {
		s.Refuses(reason, "plan", s.file(text))
	}

	local := s.file(fmt.Sprintf(`service "local" {
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  route "local" {
    %s
  }
}`, harness.Built.Shop, strings.Replace(s.backend.route, "web.", "local.", 1)))
	s.WantExit(2, "cannot reach instances on 127.0.0.1", "plan", local)
	s.WantExit(1, "cannot reach instances at 127.0.0.1", "apply", "-yes", "-timeout", "1m", local)
	s.Must("service", "delete", "-yes", "local")
}

func (k *outsider) releaseCanary(s *site) {
	const gateway = "127.0.0.1:8000"
	shop := func(env, deadline string) string {
		return s.file(fmt.Sprintf(`service "shop" {
  %s
  env = { %s }
  route "shop" {
    driver = "kubernetes"
    target = "gateway"
    listen = %q
    drain  = "1s"
  }
  rollout {
    strategy          = "canary"
    bake              = "0s"
    keep_previous     = "0s"
    progress_deadline = %q
    step {
      weight = 50
      pause  = "2s"
    }
  }
}`, s.backend.workload, env, gateway, deadline))
	}
	s.Must("apply", "-yes", shop(`SHOP_VERSION = "v-one"`, "5m"))
	stop := k.customers(s, gateway)
	s.WantExit(1, "its Pod is not ready", "apply", "-yes", shop(`SHOP_NEVER_HEALTHY = "true"`, "20s"))
	s.Must("apply", "-yes", shop(`SHOP_VERSION = "v-two"`, "5m"))
	k.awaitPage(s.T, gateway, "v-two")
	stop()
	s.Must("service", "delete", "-yes", "shop")
}

func (k *outsider) evict(s *site) {
	defer k.customers(s, s.backend.address())()
	pod := k.podsOf(s, "web")[0]
	s.WantExit(0, `"north"`, "instance", "list", "-o", "json")
	s.MustContain(k.run(s.T, "kubectl", "get", "pod", pod, "-o", "yaml"), "topologyKey: topology.kubernetes.io/zone")

	k.run(s.T, "kubectl", "create", "--raw", "/api/v1/namespaces/instar/pods/"+pod+"/eviction", "-f",
		s.file(fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, pod)))
	k.awaitReplaced(s, "web", 2, pod)
}

// loseBalancer restarts a service while its balancer forwards, but cannot be changed.
func (k *outsider) loseBalancer(s *site) {
	defer k.customers(s, s.backend.address())()
	before := k.podsOf(s, "web")
	k.cutBalancer()
	s.WantExit(3, "not done", "service", "restart", "web", "-wait", "-timeout", "25s")
	s.WantExit(0, "instar target give-up traffic/kubernetes/service", "status")
	s.MustContain(fmt.Sprint(s.running()), before...)

	k.mendBalancer()
	k.awaitReplaced(s, "web", 2, before...)
}

func (k *outsider) cordon(s *site) {
	before := k.podsOf(s, "job")
	k.run(s.T, "kubectl", "cordon", "node")
	defer k.run(s.T, "kubectl", "uncordon", "node")
	s.AwaitOutput("cannot start: no Kubernetes node", "instance", "list", "-o", "json")
	s.AwaitOutput("service job could not replace", "status")
	s.Log(s.Must("status"))
	s.WantExit(3, "is cordoned", "apply", "-yes", "-timeout", "15s", s.file(s.backend.service("job", "v-two")))
	s.MustContain(fmt.Sprint(s.running()), before...)

	k.run(s.T, "kubectl", "uncordon", "node")
	k.awaitReplaced(s, "job", 1, before...)
}

func (k *outsider) patch(s *site) {
	const vulnerability = "CVE-2021-44906"
	root := s.TempDir()
	module := filepath.Join(root, "node_modules/minimist")
	harness.FailOn(s.T, os.CopyFS(root, os.DirFS(harness.Built.Shop)))
	harness.FailOn(s.T, os.MkdirAll(module, 0o755))
	push := func(version string) {
		text := fmt.Appendf(nil, `{"name": "minimist", "version": %q}`, version)
		harness.FailOn(s.T, os.WriteFile(filepath.Join(module, "package.json"), text, 0o644))
		k.run(s.T, "plugins/kubernetes/testdata/push", "old:1", root, `["/shop"]`)
	}
	push("1.2.5")
	s.ApplyDeclarations(strings.Replace(s.backend.service("old", "v-one"), "shop:1", "old:1", 1))
	s.importAdvisories()
	s.AwaitOutput(vulnerability, "vulnerabilities")

	before := k.podsOf(s, "old")
	push("1.2.6")
	s.Must("patch", "run", "-yes", vulnerability)
	k.awaitReplaced(s, "old", 1, before...)
	s.Await("the vulnerability is gone", func() bool {
		found, err := s.Node.API.Vulnerabilities(s.Context(), "old", vulnerability)
		return err == nil && len(found.Items) == 0
	})
}

// blockChecks lets instard check a single service itself, and then blocks these checks in both ways of a firewall.
func (k *outsider) blockChecks(s *site) {
	run := func(words ...string) { harness.FailOn(s.T, s.backend.command(words...).Run()) }
	run("ip", "route", "add", podNetwork, "via", k.Address(1))
	s.reconfigure(s.Node, byKubelet, "")
	s.holder()
	s.ApplyDeclarations(s.backend.service("job", "v-three"))
	before := k.podsOf(s, "job")

	for _, verdict := range []string{"drop", "reject"} {
		run("nft", "add table ip wall; add chain ip wall out { type filter hook output priority 0; }; "+
			"add rule ip wall out ip daddr "+podNetwork+" "+verdict)
		s.AwaitOutput("its checks do not reach", "status")
		s.Await("a successor is prepared", func() bool {
			page, _ := s.Node.API.InstancesWithUnknown(s.Context(), client.List{})
			return slices.ContainsFunc(page.Items, func(v core.InstanceView) bool {
				return v.Status != nil && v.Status.Prepared
			})
		})
		s.Log(s.Must("status"))

		run("nft", "delete table ip wall")
		s.Must("wait", "job")
		s.MustContain(fmt.Sprint(s.running()), before...)
	}

	// An operator who knows that it is broken follows the hint.
	run("ip", "route", "delete", podNetwork)
	defer run("ip", "route", "add", podNetwork, "via", k.Address(1))
	s.AwaitOutput("instar service restart job", "status")
	s.Must("service", "restart", "job")
	s.Await("the Pod has ended", func() bool { return !slices.Contains(s.running(), before[0]) })
}

func (k *outsider) sign(s *site) {
	key, err := dockertest.NewKey()
	harness.FailOn(s.T, err)
	s.Must("policy", "apply", "-yes", s.file(fmt.Sprintf(`policy "signed" {
  level = "deny"
  rule "signatures" { keys = [%q] }
}`, key.Public())))
	service := s.file(s.backend.service("signed", "v-one"))
	s.Refuses("cosign sign", "apply", "-yes", service)

	host, err := k.Forward(s.Context(), 1, podRegistry)
	harness.FailOn(s.T, err)
	image := k.run(s.T, "kubectl", "get", "pod", k.podsOf(s, "web")[0], "-o", "jsonpath={.spec.containers[0].image}")
	digest := regexp.MustCompile(`sha256:\w+`).FindString(image)
	harness.FailOn(s.T, (&dockertest.Registry{Host: host}).SignBundled(s.Context(), key, "shop", digest))
	s.Must("apply", "-yes", service)
}
