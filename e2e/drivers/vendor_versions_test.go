package drivers

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	acmeTarget = `compute "acme" "local" {}`
	acmeKey    = "compute_acme_local"
)

// vendorNode is a daemon with an installed driver, beside the driver process.
type vendorNode struct {
	*harness.Cluster
	config, first string // the files of the configuration and of the first version
	target        string // the name of its directory
}

func startVendorNode(t *testing.T, driver, block, target string) *vendorNode {
	v := &vendorNode{config: filepath.Join(t.TempDir(), "instard.hcl"), first: driver, target: target}
	v.Cluster = harness.StartCluster(t, node.Options{Config: v.config}, func(dataDir string) {
		text := fmt.Sprintf("data_dir = %q\nnode { name = \"n1\" }\ncompute \"process\" \"local\" {}\n%s\n", dataDir, block)
		harness.FailOn(t, os.WriteFile(v.config, []byte(text), 0o600))
	})
	v.install(driver)
	return v
}

func (v *vendorNode) upgrade(driver string, flags ...string) []string {
	return append([]string{"driver", "install", "-upgrade", "-config", v.config, driver}, flags...)
}

func (v *vendorNode) install(driver string) {
	v.Helper()
	v.Must(v.upgrade(driver)...)
	v.awaitRuns(driver)
}

// awaitRuns asks the kernel which binary the target runs.
func (v *vendorNode) awaitRuns(driver string) {
	v.Helper()
	want, err := lockfile.Digest(driver)
	harness.FailOn(v.T, err)
	name := strings.Split(v.target, "_")[1]
	v.AwaitOutput(strings.TrimPrefix(string(want), "sha256:"), "driver", "show", name, "-o", "json")
	v.Await("the target runs "+driver, func() bool {
		got, _ := lockfile.Digest(fmt.Sprintf("/proc/%d/exe", harness.AwaitDriver(v.T, v.Node.DataDir(), v.target)))
		return got == want
	})
	v.AwaitOutput("  healthy", "driver", "show", name)
}

func (v *vendorNode) reconfigure(old, next string) {
	text, err := os.ReadFile(v.config)
	harness.FailOn(v.T, err)
	harness.FailOn(v.T, os.WriteFile(v.config, []byte(strings.Replace(string(text), old, next, 1)), 0o600))
	v.Restart()
}

// rollBack types the command that the status names.
func (v *vendorNode) rollBack(cause string) {
	v.Helper()
	v.AwaitOutput("To roll back", "status")
	_, status := v.Instar("status")
	v.Log(status)
	v.MustContain(status, cause)
	v.awaitRuns(v.first)

	v.Must(strings.Fields(regexp.MustCompile(`driver install .*`).FindString(status))...)
	v.Await("the problem ends", func() bool {
		_, status := v.Instar("status")
		return !strings.Contains(status, "To roll back")
	})
}

// apply returns the arguments for a service that prints the length of its variable KEY.
func (v *vendorNode) apply(name, driver, attributes string) []string {
	file := filepath.Join(v.Dir, "service.hcl")
	harness.FailOn(v.T, os.WriteFile(file, fmt.Appendf(nil, `service %q {
  compute %q {
    command = ["sh", "-c", "echo length $(printf %%s \"$KEY\" | wc -c); exec sleep 3600"]
    %s
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, name, driver, attributes), 0o600))
	return []string{"apply", "-yes", "-timeout", "1m", file}
}

// The driver is built with the sdk of the last release.
func TestVendorsDriverFailsAlone(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	driver := buildReleasedAcme(t)
	for name, run := range map[string]func(*vendorNode){
		"upgrade": upgradeBadly, "downgrade": downgrade, "start": startBadly, "secret": useSensitive, "log": logMuch,
		"deletion": deleteWithoutTarget,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(startVendorNode(t, driver, acmeTarget, acmeKey))
		})
	}
}

func upgradeBadly(v *vendorNode) {
	second := variantOf(v.T, v.first, "requires a region")
	v.WantExit(1, `refuses the target "local": region`, v.upgrade(second)...)
	v.Must(v.upgrade(second, "-force")...)
	v.AwaitOutput("To roll back", "status")

	v.Restart()
	v.Must(v.apply("job", "acme", "")...)
	v.rollBack("region")

	// The new block fits only the new version.
	v.reconfigure(acmeTarget, `compute "acme" "local" { region = "north" }`)
	v.AwaitOutput("region: unknown attribute", "status")
	v.Must(v.apply("other", "process", "")...)
	v.install(second)
	v.Must("service", "restart", "job", "-wait", "-timeout", "1m")
}

func downgrade(v *vendorNode) {
	v.install(variantOf(v.T, v.first, "has a tier"))
	v.Must(v.apply("job", "acme", `tier = "gold"`)...)
	v.WantExit(1, `refuses the service "job": tier`, v.upgrade(v.first)...)

	v.Must(v.apply("job", "acme", "")...)
	v.install(v.first)
	v.Restart()
	v.Must("service", "restart", "job", "-wait", "-timeout", "1m")
	v.Must("service", "scale", "job", "2", "-wait", "-timeout", "1m")
	v.Must(v.apply("job", "acme", "")...)
}

func startBadly(v *vendorNode) {
	instard := func(args ...string) string {
		out, _ := exec.CommandContext(v.Context(), v.Node.Binary("instard"), args...).CombinedOutput()
		return string(out)
	}
	v.MustContain(instard("validate", "-config", v.config), "is valid")

	broken, installed := variantOf(v.T, v.first, "does not start"), v.Node.DataDir()+"/plugins/instar-compute-acme"
	v.WantExit(1, "status 7", v.upgrade(broken)...)
	harness.Execute(v.T, "mv", broken, installed)
	out := instard("validate", "-config", v.config)
	if !strings.Contains(out, "has changed") || strings.Contains(out, "status 7") {
		v.Errorf("validate must not run a binary that the lock file refuses:\n%s", out)
	}

	// As after a reboot, no process of the first version is left.
	instard("lock", "-config", v.config, installed)
	v.AwaitOutput("To roll back", "status")
	harness.FailOn(v.T, v.Node.Kill())
	harness.Execute(v.T, "kill", "-KILL", fmt.Sprint(harness.AwaitDriver(v.T, v.Node.DataDir(), acmeKey)))
	harness.FailOn(v.T, v.Node.Start(v.Context()))
	v.Must(v.apply("job", "acme", "")...)
	v.rollBack("status 7")
}

func useSensitive(v *vendorNode) {
	v.WantExit(1, "write secret.NAME", v.apply("job", "acme", `key = "hunter2"`)...)
	v.SetSecretValue("key", `hunter2"\`, "job")
	v.Refuses("A secret can be used only", v.apply("job", "acme", "working_dir = secret.key")...)
	v.Must(v.apply("job", "acme", "key = secret.key")...)
	v.AwaitOutput("length 9", "logs", "job")
	v.ApplyDeclarations(v.Must("export", "job"))

	var log []byte
	for _, record := range v.Records() {
		for _, op := range record.Txn.Ops {
			log = append(log, op.Value...)
		}
	}
	if text := string(log); strings.Contains(text, "hunter2") || !strings.Contains(text, "secret.key") {
		v.Error("the log must have the name of the secret, and not its value")
	}
}

func logMuch(v *vendorNode) {
	v.Must(v.apply("loud", "acme", "")...)
	log := filepath.Join(v.Node.DataDir(), "drivers/targets", acmeKey, "log")
	isLimited := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.Size() <= 10<<20
	}
	v.Await("both logs keep their limit", func() bool { return isLimited(log) && isLimited(log+".1") })
}

func deleteWithoutTarget(v *vendorNode) {
	const giveUp = "instar target give-up compute/acme/local -node n1"
	args := strings.Fields(giveUp + " -yes")[1:]
	v.Must(v.apply("job", "acme", "")...)
	v.Must(v.apply("db", "acme", "}\nvolume \"data\" {\npath = \"data\"")...)
	v.Refuses("is healthy", args...)

	v.reconfigure(acmeTarget, "# removed")
	defer v.reconfigure("# removed", acmeTarget) // for the teardown
	v.AwaitOutput(giveUp, "status")
	v.WantExit(3, giveUp, "service", "delete", "job", "-yes", "-wait", "-timeout", "5s")
	v.Must(args...)
	v.Await("the service is gone", func() bool { return !strings.Contains(v.Must("service", "list"), "job") })
	v.Refuses(`"db" may still write to its volumes`, args...)
}

func TestVendorsTrafficDriverFallsBack(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	v := startVendorNode(t, buildGate(t), `traffic "gate" "local" {}`, "traffic_gate_local")
	v.ApplyDeclarations(fmt.Sprintf(`service "shop" {
  artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" { healthy_for = "100ms" }
  route "shop" {
    driver = "gate"
    listen = %q
  }
  rollout { bake = "0s" }
}`, harness.Built.Shop, v.Listen))

	v.Must(v.upgrade(variantOf(t, v.first, "crashes"))...)
	v.AwaitOutput("To roll back", "status")
	_, err := harness.Visit(http.DefaultClient, "http://"+v.Listen)
	harness.FailOn(t, err)
	v.rollBack("status 7")
}
