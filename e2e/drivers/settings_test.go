package drivers

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	gateTarget = `traffic "gate" "local" { dial_timeout = "3s" }`
	gateKey    = "traffic_gate_local"
)

func TestSettingsWithAVendorsDriver(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	gate := buildGate(t)
	for name, run := range map[string]func(*vendorNode){
		"records": recordChanges, "credentials": keepCredentials, "pins": pinVersions, "site": loseSite,
	} {
		t.Run(name, func(t *testing.T) { run(startVendorNode(t, gate, gateTarget, gateKey)) })
	}
}

func (v *vendorNode) awaitSetting(text string) {
	v.Helper()
	v.AwaitOutput(text, "node", "show", "n1", "-settings")
}

func (v *vendorNode) script(format string, args ...any) string {
	v.Helper()
	return harness.ScriptIn(v.T, v.Dir, fmt.Sprintf(format, args...))
}

func (v *vendorNode) digestOf(file string) string { return v.script("sha256sum %q", file)[:64] }

func (v *vendorNode) as(token string, args ...string) string {
	cmd := exec.Command(v.Node.Binary("instar"), args...)
	cmd.Env = append(v.Node.Environment(), "INSTAR_TOKEN="+strings.TrimSpace(token))
	out, _ := cmd.CombinedOutput()
	return string(out)
}

func (v *vendorNode) deployBehindGate() {
	route := fmt.Sprintf("route \"web\" {\ndriver = \"gate\"\nlisten = %q\n}", v.Listen)
	v.ApplyDeclarations(harness.Greeter("web", route))
}

func (v *vendorNode) visit() {
	v.Helper()
	_, err := harness.Visit(http.DefaultClient, "http://"+v.Listen+"/healthz")
	harness.FailOn(v.T, err)
}

func recordChanges(v *vendorNode) {
	count := func() int { return strings.Count(v.Must("audit", "list", "-verb", "node.settings"), "node.settings") }
	v.awaitSetting("changed  binary.traffic.gate = sha256:" + v.digestOf(v.first))
	v.awaitSetting(`dial_timeout = "3s"`)
	v.awaitSetting("flag.data-dir = ")
	before, snapshot := count(), filepath.Join(v.Dir, "before.instar")
	v.Saved(snapshot)

	// Neither a restart nor a comment is a change.
	v.reconfigure("node {", "# a comment\r\nnode {")
	v.script(`sed -i 's/"local" {}/"local" { allowed_users = ["root"] }/' %q`, v.config)
	v.AwaitOutput("configuration of n1 was edited", "status")
	v.Restart()
	const change = `compute.process.local.allowed_users = ["root"]`
	v.awaitSetting("changed  " + change)
	if events := v.Must("events"); count() != before+1 || strings.Count(events, change) != 1 {
		v.Errorf("one change has %d records, and these events:\n%s", count()-before, events)
	}

	report, export := filepath.Join(v.Dir, "report.html"), filepath.Join(v.Dir, "export")
	v.Must("report", "create", "-framework", "iso27001", "-from", "1h", "-out", report)
	v.Must("audit", "export", export)
	v.Must("report", "verify", report, "-log", export)
	v.script("grep -q '<td.*compute.process.local.allowed_users' report.html")

	for name, role := range map[string]string{
		"auditor": "auditor", "viewer": "viewer", "limited": "deployer -service web -limit-reads",
	} {
		token := v.Must(strings.Fields("token create -q " + name + " -role " + role)...)
		for _, command := range []string{"events", "node show n1 -settings -o json"} {
			if out := v.as(token, strings.Fields(command)...); strings.Contains(out, "allowed_users") != (name == "auditor") {
				v.Errorf("%s of the %s: %s", command, name, out)
			}
		}
	}

	other := variantOf(v.T, v.first, "copied by hand")
	v.script("install %q d/plugins/instar-traffic-gate", other)
	v.AwaitOutput(v.digestOf(other)+", not accepted", "events")

	v.Must("snapshot", "restore", snapshot, "-yes")
	v.awaitSetting("after a restore")
	v.awaitSetting("changed  " + change)
}

const plantedBlocks = `traffic "gate" "local" {
  marked  = "PLANTED-1"
  api_key = "PLANTED-2"
  url     = "https://user:PLANTED-3@127.0.0.1:1/hooks/PLANTED-4-of-a-path?sig=PLANTED-5"
  headers = { Authorization = "Bearer PLANTED-6" }
  reload  = ["/bin/true", "-p", "PLANTED-7"]
}
traffic "gate" "refused" { dial_timeout = "https://user:PLANTED-8@127.0.0.1:1" }
traffic "gate" "misspelled" { markde = "PLANTED-9" }
compute "absent" "local" { anything = "PLANTED-10" }
maintenance { command = ["/bin/true", "PLANTED-11"] }
derive "process" {
  command = ["/bin/true", "--token=PLANTED-12"]
  env     = { A = "PLANTED-13" }
}
acme { directory = "https://user:PLANTED-14@127.0.0.1:1/directory" }`

func keepCredentials(v *vendorNode) {
	v.install(variantOf(v.T, v.first, "careless"))
	v.reconfigure(gateTarget, plantedBlocks)
	v.AwaitOutput("is not a valid duration", "status")
	v.reconfigure("PLANTED-1", "PLANTED-rotated")
	v.AwaitOutput("traffic.gate.local.marked has another masked value", "events")

	v.script("mkdir out")
	out := filepath.Join(v.Dir, "out")
	for i, command := range []string{
		"status", "events", "node show n1", "node show n1 -settings", "driver list", "audit list",
	} {
		_, text := v.Instar(strings.Fields(command + " -o json")...)
		harness.FailOn(v.T, os.WriteFile(filepath.Join(out, fmt.Sprint(i)), []byte(text), 0o600))
	}
	v.Must("audit", "export", out+"/export")
	v.Must("report", "create", "-framework", "soc2", "-from", "1h", "-out", out+"/report.html")
	v.Must("debug", "-o", out+"/debug.tar.gz")

	// The second pattern is the word in base64, at each offset.
	v.script("tar -xzf out/debug.tar.gz -C out && grep -rqa traffic.gate.local.marked d/store")
	found := v.script("grep -raoE '(PLANTED|UExBTlRF|BMQU5URU|QTEFOVEVE|%s).{0,20}' out d/store || true",
		v.digestOf(v.config)[:12])
	if strings.TrimSpace(found) != "" {
		v.Errorf("credentials have left the configuration:\n%s", found)
	}
	v.reconfigure(`compute "absent"`, "#") // a teardown needs every driver
}

func pinVersions(v *vendorNode) {
	v.deployBehindGate()
	dir := nodesettings.In(v.Node.DataDir())
	pin := func(binary string) string {
		return fmt.Sprintf("driver \"traffic\" \"gate\" { sha256 = [\"%064d\", %q] }\n", 0, v.digestOf(binary))
	}
	second, missing := variantOf(v.T, v.first, "requires a region"), variantOf(v.T, v.first, "missing")
	v.script("install -D %q %q", second, dir.Binary(core.DriverTraffic, "gate", v.digestOf(second)))

	next := pin(second) + `traffic "gate" "local" { region = "eu" }`
	v.reconfigure(gateTarget, next)
	v.awaitRuns(second)
	v.visit()
	v.script("%q validate -config %q", v.Node.Binary("instard"), v.config)
	v.WantExit(1, "pins the traffic driver gate", v.upgrade(v.first)...)

	v.reconfigure(next, gateTarget)
	v.awaitRuns(v.first)
	v.visit()

	v.reconfigure(gateTarget, pin(missing)+gateTarget)
	validate := func() string { return v.script("! %q validate -config %q 2>&1", v.Node.Binary("instard"), v.config) }
	v.MustContain(validate(), "instard.hcl:4: the pinned binary")
	v.AwaitOutput("the pinned binary", "status")
	v.Must(v.apply("job", "process", "")...)
	v.visit()

	v.script("install -D %q %q", second, dir.Binary(core.DriverTraffic, "gate", v.digestOf(missing)))
	v.MustContain(validate(), "does not have its pinned digest")
	v.AwaitOutput("does not have its pinned digest", "status")

	v.script("install %q %q", missing, dir.Binary(core.DriverTraffic, "gate", v.digestOf(missing)))
	v.awaitRuns(missing)
}

func loseSite(v *vendorNode) {
	v.deployBehindGate()
	repository, password := harness.ResticPlace(v.T)
	v.Must("backup", "init", repository, "-password-file", password)

	// The backup gets the binary that runs.
	v.script("install /bin/true d/plugins/instar-traffic-gate")
	v.Must("backup", "create")
	v.script("install %q d/plugins/instar-traffic-gate", v.first)
	if files := v.Must("backup", "files", "nodes/n1/drivers"); strings.Count(files, "instar-") != 1 {
		v.Errorf("the backup must have only the vendor's driver:\n%s", files)
	}
	harness.FailOn(v.T, v.Node.Teardown(v.Context()))
	restore := []string{"backup", "restore", "-all", "-repository", repository, "-password-file", password}

	v.Run("standalone, with the old name", func(t *testing.T) {
		empty := &vendorNode{config: filepath.Join(t.TempDir(), "instard.hcl"), target: gateKey}
		empty.Cluster = harness.StartCluster(t, node.Options{Config: empty.config}, func(dataDir string) {
			text := fmt.Appendf(nil, "data_dir = %q\nnode { name = \"n1\" }\ncompute \"process\" \"local\" {}", dataDir)
			harness.FailOn(t, os.WriteFile(empty.config, text, 0o600))
		})
		empty.Listen = v.Listen
		before := empty.digestOf(empty.config)
		args := func(flags ...string) []string {
			return slices.Concat(restore, flags, []string{"-config", empty.config})
		}
		answer := func(answers string) string {
			return empty.script("printf %q | script -qec '%s %s -address %s' /dev/null && echo status 0 || true", answers,
				empty.Node.Binary("instar"), strings.Join(args("-with-targets"), " "), empty.Node.Address)
		}

		empty.WantExit(2, "this node lacks the driver traffic/gate", args("-with-targets")...)
		empty.MustContain(answer("y\nn\n"), empty.digestOf(v.first), `dial_timeout = "3s"`, "nothing was changed")
		empty.WantExit(1, "-with-targets shows these", args("-yes")...)
		if empty.digestOf(empty.config) != before || strings.Contains(empty.script("find d"), "instar-traffic-gate") {
			t.Fatal("the machine was changed without consent")
		}

		out := answer("y\ny\n")
		t.Log(out)
		empty.MustContain(out, "status 0")
		empty.awaitRuns(v.first)
		empty.visit()
		empty.AwaitOutput("(restore of backup ", "events")
	})

	v.Run("a member without targets, with another name", func(t *testing.T) {
		dir, err := node.TempDir()
		harness.FailOn(t, err)
		t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
		machines, err := node.StartCluster(t.Context(), node.ClusterOptions{
			Bin: harness.Built.Bin, Dir: dir, Voters: 1, Text: func(i int) string {
				address, err := node.FreeAddress()
				harness.FailOn(t, err)
				return fmt.Sprintf("node { name = \"n%d\" }\ncluster { listen = %q }\n", i, address)
			},
		})
		harness.FailOn(t, err)
		defer func() { harness.FailOn(t, machines.Teardown(t.Context())) }()
		waiting, err := machines.Add(t.Context())
		harness.FailOn(t, err)

		args := func(n *node.Node) []string {
			return append(restore, "-yes", "-with-targets", "-config", n.DataDir()+".hcl", "-data-dir", n.DataDir())
		}
		used := &harness.Cluster{T: t, Node: machines.Nodes[0]}
		used.WantExit(1, "is not empty", args(used.Node)...)
		used.WantExit(1, "does not answer at the socket", args(waiting)...)

		empty := &vendorNode{Cluster: &harness.Cluster{T: t, Node: waiting, Listen: v.Listen}}
		t.Log(empty.Must(args(waiting)...))
		empty.visit()
	})
}
