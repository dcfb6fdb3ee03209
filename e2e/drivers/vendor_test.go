package drivers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const acmeNode = `compute "acme" "local" { allowed_users = ["nobody"] }
traffic "proxy" "local" {}
maintenance { root = %q }
derive "acme" {
  command = ["/bin/sh", "-ec", <<EOT
mkdir app; tar -xf parent -C app; sed -i s/1.2.5/1.2.6/ app/node_modules/*/package.json
tar -cf new.tar -C app .; echo $PWD/new.tar
EOT
  ]
}
`

// acmeWeb serves the manifest of its vulnerable package.
const acmeWeb = `service "web" {
  artifact { source = "./app" }
  compute "acme" {
    command = ["sh", "-c", <<EOT
echo hello from $(cat node_modules/*/package.json) >$TMPDIR/page
exec ./ledger 127.0.0.1:${port.http} $TMPDIR/page
EOT
    ]
  }
  env = { VERSION = "%d" }
  port "http" {}
  health "tcp" { healthy_for = "100ms" }
  route "web" { listen = "0.0.0.0:8081" }
  rollout {
    bake          = "1s"
    keep_previous = "0s"
  }
  scale {
    min = 1
    max = 2
    target "requests" { value = 1 }
  }
}`

// The driver process, built elsewhere under another name, does all that the README promises.
func TestVendorsDriverDoesEverything(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	r := startAcmeCluster(t)
	defer r.LogIfFailed()
	web := &harness.Writers{URL: "http://" + r.Hosts.Address(1) + ":8081", Dial: r.Dial}

	t.Log("an upload, a blue-green deployment and autoscaling")
	r.Must("apply", "-yes", "-upload", r.File(fmt.Sprintf(acmeWeb, 1)))
	r.Says("/uploaded/web/folder", "export", "web")
	customers := harness.StartCustomers(r.Dial, []string{r.Hosts.Address(2) + ":8081"})
	r.Must("apply", "-yes", "-upload", r.File(fmt.Sprintf(acmeWeb, 2)))
	r.Says("2 instances", "scale", "explain", "web")
	waittest.Until(t, "two hosts run a process", func() bool {
		return min(r.Process(0), 1)+min(r.Process(1), 1)+min(r.Process(2), 1) == 2
	})

	t.Log("security patching")
	r.Must("advisories", "import", harness.Built.Repository+"/plugins/scanner/cmd/instar-scanner/testdata/records")
	r.Says("CVE-2021-44906", "vulnerabilities")
	r.Must("patch", "run", "-yes", "-derive", "web")
	if served := string(web.Read(t)); !strings.Contains(served, "1.2.6") {
		t.Errorf("after the patch, the instance has %s", served)
	}
	customers.Leave(t)

	t.Log("disaster recovery")
	db := r.Ledger("db", 8080, "copies = 2", `task "check" {
    when    = "drill"
    command = ["sh", "-c", "curl -s http://127.0.0.1:8080 | grep :8080-"] # a line of the clerks
  }`)
	r.Must("apply", "-yes", "-upload", r.File(strings.Replace(db, `"process"`, `"acme"`, 1)))
	harness.FailOn(t, os.Remove(filepath.Join(r.Dir, "ledger")))
	clerks := r.StartClerks()
	drillAcme(r)

	kept := time.Now()
	home, holder := r.AwaitCopies()
	r.At = holder
	r.Vanish(home)
	r.Says("instar volume failover", "status")
	r.Must("volume", "failover", "db", "-yes")
	r.AwaitMoveFrom(home)
	clerks.Judge(kept)

	t.Log("audit and compliance")
	r.Must("audit", "verify")
	r.Says("service.apply", "audit", "list", "-n", "1000")
}

func startAcmeCluster(t *testing.T) *harness.Replicated {
	need.Program(t, "rsync")
	need.Program(t, "curl")
	driver, bin, dir := buildAcme(t, harness.Built.Repository, ""), t.TempDir(), t.TempDir()
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	harness.FailOn(t, os.Remove(filepath.Join(bin, "instar-compute-process")))
	if _, err := os.Stat(filepath.Join(bin, "instar-scanner")); err != nil {
		harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, bin))
	}
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/ledger", dir+"/"))
	harness.ScriptIn(t, dir, `mkdir -p app/node_modules/minimist; cp ledger app
		echo '{"name": "minimist", "version": "1.2.5"}' >app/node_modules/minimist/package.json`)

	m, ctx := harness.NewMembersBy(t, bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		o.Member, o.NodeConfig, o.Config = `node_grace = "30s"`, nil, fmt.Sprintf(acmeNode, t.TempDir())
	})
	r := &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: dir}
	for _, n := range m.Nodes {
		r.Must("driver", "install", "-data-dir", n.DataDir(), driver)
	}
	waittest.Until(t, "all nodes have the driver", func() bool {
		out, _ := m.Nodes[0].CLI(ctx, "driver", "show", "acme")
		return strings.Count(out, "  healthy") == len(m.Nodes)
	})
	return r
}

// drillAcme runs a drill on the cluster, and as another machine would, with and without the driver.
func drillAcme(r *harness.Replicated) {
	repository, password := harness.ResticPlace(r.T)
	r.Must("backup", "init", repository, "-password-file", password)
	r.Must("backup", "create")
	c := &harness.Cluster{T: r.T}
	c.MustContain(r.Must("backup", "drill"), "db: passed", "web: started")

	for plugins, want := range map[string]string{
		r.T.TempDir(): "acme, which is not installed", filepath.Join(r.Nodes[0].DataDir(), "plugins"): "db: passed",
	} {
		out, _ := exec.CommandContext(r.Ctx, r.Nodes[0].Binary("instard"), "drill", "-repository", repository,
			"-password-file", password, "-dir", r.Nodes[0].DataDir()+"-drill", "-plugin-dir", plugins, "db").CombinedOutput()
		c.MustContain(string(out), want)
	}
}

// The suite runs on one host, and the data plane on another.
func TestVendorsApplianceIsVerified(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	hosts, err := lab.New(t.Context(), 2)
	harness.FailOn(t, err)
	defer func() { harness.FailOn(t, hosts.Close()) }()

	driver := variantOf(t, buildGate(t), strings.Join(hosts.Enter(2, nil), " "))
	command := hosts.Enter(1, []string{
		filepath.Join(harness.Built.Bin, "instar"), "driver", "verify", driver, "-data-plane", "-rounds", "1",
		"-listen-ip", hosts.Address(2), "-endpoint-ip", hosts.Address(1),
	})
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "✔ switch/under-load") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The driver counts no requests, says so, and wipes a file that stands for an operator's configuration.
func TestVendorsSuiteIsFair(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "foreign")
	harness.FailOn(t, os.WriteFile(file, []byte("intranet"), 0o600))

	out, _ := exec.CommandContext(t.Context(), filepath.Join(harness.Built.Bin, "instar"), "driver", "verify",
		variantOf(t, buildGate(t), "wipes "+file), "-data-plane", "-foreign", "cat "+file,
		"-run", "observe/counts|backend/foreign").CombinedOutput()
	(&harness.Cluster{T: t}).MustContain(string(out),
		"the target reports unsupported.counts", "configuration that is not its own", "1 failed, 1 skipped")
}

func TestVendorsWarningIsInThePlan(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	v := startVendorNode(t, variantOf(t, buildGate(t), "warns"), gateTarget, gateKey)
	file := harness.DeclarationFile(t, harness.Greeter("web", fmt.Sprintf(`route "web" {
  driver = "gate"
  listen = %q
}`, v.Listen)))
	v.WantExit(2, "route web switches slowly", "plan", file)
}
