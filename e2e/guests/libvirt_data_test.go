package guests

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// guestPatience is the time limit for emulated guests, of which guestfish starts one, too.
const guestPatience = 20 * time.Minute

// guests is a cluster without a way out, in which all nodes but the first leader have libvirt.
type guests struct {
	*harness.Replicated
	hypervisors map[int]*hypervisor.Hypervisor // by the index of the node
	bin, disk   string
	rows        string // that the ledger has acknowledged
}

const guestProxy = "traffic \"proxy\" \"local\" { connect_patience = \"30s\" }\n"

func newGuests(t *testing.T, voters, workers int) *guests {
	need.Root(t)
	need.Program(t, "guestfish")
	g := &guests{hypervisors: map[int]*hypervisor.Hypervisor{}, bin: t.TempDir()}
	bin, err := harness.LibvirtBin()
	harness.FailOn(t, err)
	harness.FailOn(t, node.Link(g.bin, bin))
	harness.FailOn(t, node.BuildScanner(t.Context(), harness.Built.Repository, g.bin))

	m, _ := harness.NewMembersBy(t, g.bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		enter, targets := o.Wrap, map[int]string{}
		for host := 2; host <= voters+workers; host++ {
			h, err := hypervisor.StartWrapped(harness.Built.Repository, func(c []string) []string { return enter(host, c) },
				"cpu", "cpuacct")
			harness.FailOn(t, err)
			t.Cleanup(func() { harness.FailOn(t, h.Stop()) })
			g.hypervisors[host-1], targets[host] = h, h.Target()
		}
		tools, err := g.hypervisors[1].MakeGuestfish(t.Context())
		harness.FailOn(t, err)

		// Else each node scans this whole machine, for minutes.
		emptyMachine := fmt.Sprintf("maintenance { root = %q }\n", t.TempDir())
		o.Voters, o.Workers, o.Member = voters, workers, `node_grace = "30s"`
		o.NodeConfig = func(host int) string { return targets[host] + guestProxy + emptyMachine }
		o.Wrap = func(host int, command []string) []string {
			return enter(host, append([]string{"env", "PATH=" + tools + ":" + os.Getenv("PATH")}, command...))
		}
	})
	g.Replicated = &harness.Replicated{Members: m, T: t, Ctx: t.Context(), Dir: t.TempDir()}
	g.disk = filepath.Join(g.Dir, "db.qcow2")

	// A patch reads signatures only where every user may read.
	if err := os.Chmod(filepath.Dir(t.TempDir()), 0o755); err != nil {
		t.Fatal(err)
	}

	for i := range g.hypervisors { // each first tests KVM, which is slow on a busy machine
		waittest.Until(t, "libvirt is healthy", func() bool {
			view, err := g.Nodes[g.At].API.NodeView(g.Ctx, g.Names[i])
			isReady := func(t core.Target) bool { return t.Driver == "libvirt" && t.Healthy }
			return err == nil && view.Node != nil && slices.ContainsFunc(view.Node.Targets, isReady)
		})
	}
	return g
}

// await waits until a command prints a text.
func (g *guests) await(text string, args ...string) {
	g.T.Helper()
	harness.FailOn(g.T, waittest.Poll(g.Ctx, guestPatience, "instar "+strings.Join(args, " ")+" says "+text, func() error {
		out, _ := g.Nodes[g.At].CLI(g.Ctx, args...)
		if strings.Contains(out, text) {
			return nil
		}
		_ = retry.Pause(g.Ctx, 2*time.Second) // the guests need the processor
		return fmt.Errorf("it says:\n%s", out)
	}))
}

func (g *guests) refuses(text string, args ...string) {
	g.T.Helper()
	if out, err := g.Nodes[g.At].CLI(g.Ctx, args...); err == nil || !strings.Contains(out, text) {
		g.T.Errorf("instar %s: got %v, want a failure with %q:\n%s", strings.Join(args, " "), err, text, out)
	}
}

// running returns the running domains of a node. Each boots only once.
func (g *guests) running(i int) string {
	out, err := g.hypervisors[i].Virsh(g.Ctx, "list --name")
	harness.FailOn(g.T, err)
	return strings.TrimSpace(out)
}

func (g *guests) page() string {
	return string((&harness.Writers{URL: "http://" + g.Hosts.Address(g.At+1) + ":8080", Dial: g.Dial}).Read(g.T))
}

// addRow checks that the ledger has all rows so far, and adds one.
func (g *guests) addRow(row string) {
	g.T.Helper()
	waittest.Until(g.T, "the ledger has the rows before: "+row, func() bool { return g.page() == g.rows })

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: g.Dial}}
	response, err := client.Post("http://"+g.Hosts.Address(g.At+1)+":8080", "text/plain", strings.NewReader(row))
	harness.FailOn(g.T, err)
	harness.FailOn(g.T, response.Body.Close())
	g.rows += row + "\n"
	g.T.Log(time.Now().Format(time.TimeOnly), row)
}

// buildDisk makes and signs the disk of the ledger, with a version of the kernel's package.
func (g *guests) buildDisk(image, version string) {
	harness.FailOn(g.T, g.hypervisors[1].MakeDisk(g.Ctx, g.disk, image, "Package: linux-image-6.1.0-1-amd64\n"+
		"Status: install ok installed\nSource: linux-signed-amd64\nVersion: "+version+"\n\n"))
	harness.ScriptIn(g.T, g.Dir, "gzip -1 <db.qcow2 >db.gz; openssl dgst -sha256 -sign key.pem -out db.gz.sig db.gz")
}

const guestLedger = `service "db" {
  artifact { source = "./db.gz" }
  resources { memory = "192MiB" }
  compute "libvirt" { command = ["ledger", "-shared", ":${port.http}", "/data/db"] }
  port "http" {}
  health "http" {
    interval    = "1s"
    timeout     = "5s"
    healthy_for = "1s"
    failures    = 100
  }
  route "db" { listen = "0.0.0.0:8080" }
  volume "data" {
    path     = "data"
    shared   = true
    copies   = 2
    failover = "auto"
  }
  rollout {
    bake              = "0s"
    keep_previous     = "0s"
    progress_deadline = "20m"
  }
}
`

const kernelAdvisory = `{"id": "CVE-2099-0001", "modified": "2025-01-01T00:00:00Z", "affected": [{
  "package": {"ecosystem": "Debian:12", "name": "linux"},
  "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": "6.1.2-1"}]}]}]}`

// One virtual machine with data is deployed, scaled, patched and audited, and outlasts the loss of its virtiofsd, its
// node and its site.
func TestLibvirtServiceWithData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	g := newGuests(t, 3, 0)
	defer g.LogIfFailed()
	harness.FailOn(t, node.BuildPackage(g.Ctx, harness.Built.Repository, "./e2e/apps/ledger", g.Dir+"/"))
	image, err := g.hypervisors[1].MakeImage(g.Ctx, g.Dir+"/ledger")
	harness.FailOn(t, err)

	// Only a signed disk is deployed.
	harness.ScriptIn(t, g.Dir,
		"openssl ecparam -genkey -name prime256v1 -out key.pem; openssl pkey -in key.pem -pubout >key.pub")
	g.Must("policy", "apply", "-yes", g.File(`policy "signed" {
		level = "deny"
		rule "signatures" { keys = [file("key.pub")] }
	}`))
	g.buildDisk(image, "6.1.1-1")
	g.refuses("sign", "apply", "-yes", g.File(strings.Replace(guestLedger, "db.gz", "db.qcow2", 1)))
	if plan := g.Must("apply", "-yes", g.File(guestLedger)); !strings.Contains(plan, "file locks do not work") {
		t.Errorf("the plan does not warn of locks:\n%s", plan)
	}
	g.addRow("deployed")

	g.Must("service", "scale", "db", "2")
	g.await(`"healthy": 2`, "status", "-o", "json")
	g.Must("service", "scale", "db", "1")
	home, _ := g.AwaitCopies()
	waittest.Until(t, "one guest is left", func() bool { return len(strings.Fields(g.running(home))) == 1 })
	g.addRow("scaled")

	g.patchKernel(image)
	g.addRow("patched")

	// From here on, only the cluster has the disk.
	g.Must("apply", "-yes", "-upload", g.File(guestLedger))
	harness.ScriptIn(t, g.Dir, "rm db.gz db.qcow2")
	g.await("/uploaded/db/db.gz", "export", "db")
	waittest.Until(t, "one guest is left", func() bool { return len(strings.Fields(g.running(home))) == 1 })
	g.killVirtiofsd(home)
	g.addRow("lost virtiofsd")

	_, holder := g.AwaitCopies()
	waittest.Until(t, "the guest has a guard", func() bool { return !strings.Contains(g.Must("status"), "no guard") })
	harness.FailOn(t, g.Hosts.Isolate(g.Ctx, home+1))
	g.AwaitMoveFrom(home)
	if left := g.running(home); left != "" {
		t.Errorf("%s was not fenced", left)
	}
	harness.FailOn(t, g.Hosts.Heal(g.Ctx))
	g.addRow("failed over")

	g.loseSite(holder)
	g.addRow("restored")
}

func (g *guests) patchKernel(image string) {
	advisory, report := filepath.Join(g.Dir, "kernel.json"), filepath.Join(g.Dir, "report.html")
	harness.FailOn(g.T, os.WriteFile(advisory, []byte(kernelAdvisory), 0o600))
	g.Must("advisories", "import", advisory)
	g.await("CVE-2099-0001", "vulnerabilities", "-service", "db")

	g.buildDisk(image, "6.1.2-1")
	g.Must("patch", "run", "-yes", "db")
	g.await("CVE-2099-0001", "vulnerabilities", "blocked")
	g.Must("patch", "report", "CVE-2099-0001", "-out", report)
	g.Must("report", "verify", report)
	g.Must("audit", "verify")
}

// killVirtiofsd returns when the guest of a node was replaced.
func (g *guests) killVirtiofsd(i int) {
	before := g.running(i)
	found := harness.ScriptIn(g.T, g.Dir, "pgrep -n -f '^[^ ]*virtiofsd .*"+g.Volumes(i, "")+"'")
	pid, err := strconv.Atoi(strings.TrimSpace(found))
	harness.FailOn(g.T, err)
	harness.FailOn(g.T, unix.Kill(pid, unix.SIGKILL))
	waittest.Until(g.T, "the guest is replaced", func() bool { return !strings.Contains(g.running(i), before) })
}

// loseSite takes a backup of the running guest, and restores it on an empty node.
func (g *guests) loseSite(home int) {
	repository, password := harness.ResticPlace(g.T)
	before := g.running(home)
	g.AwaitCopies()
	g.Must("backup", "init", repository, "-password-file", password)
	g.Must("backup", "create")
	if after := g.running(home); after != before {
		g.T.Errorf("the backup has replaced %s by %s", before, after)
	}

	harness.FailOn(g.T, g.Teardown(g.Ctx))
	h := g.hypervisors[home]
	harness.FailOn(g.T, os.RemoveAll(filepath.Join(h.Dir, "storage")))
	fresh := harness.StartCluster(g.T, node.Options{
		Bin: g.bin, Config: g.File(h.Target() + guestProxy),
		Wrap: func(command []string) []string { return g.Hosts.Enter(home+1, command) },
	}, func(string) {})
	fresh.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	g.At = home

	waittest.For(g.T, "the route listens", func() error {
		conn, err := g.Dial(g.Ctx, "tcp", g.Hosts.Address(home+1)+":8080")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// A Debian disk is uploaded to a cluster in which only a worker has libvirt.
func TestLibvirtDebianWithCloudInit(t *testing.T) {
	soak.Only(t, soak.Full)
	t.Parallel()
	g := newGuests(t, 1, 1)
	defer g.LogIfFailed()
	harness.Execute(t, filepath.Join(harness.Built.Repository, "examples/vm/make-debian"), g.disk)
	declare := func(uefi bool, runcmd string) string {
		return g.File(fmt.Sprintf(`service "db" {
			artifact { source = "./db.qcow2" }
			compute "libvirt" {
				uefi      = %t
				command   = ["python3", "-m", "http.server", "-d", "/data", "${port.http}"]
				user_data = %q
			}
			port "http" {}
			health "command" {
				command = ["bash", "-c", ": </dev/tcp/127.0.0.1/$INSTAR_PORT_HTTP"]
				timeout = "1m"
			}
			route "db" { listen = "0.0.0.0:8080" }
			volume "data" {
				path   = "data"
				shared = true
			}
			rollout {
				bake              = "0s"
				keep_previous     = "0s"
				progress_deadline = "20m"
			}
		}`, uefi, "#cloud-config\nssh_genkeytypes: [ed25519]\nruncmd:\n  - "+runcmd))
	}

	const withAttribute = `python3 -c 'import os; os.setxattr("/data", "user.a", b"")' && `
	g.Must("apply", "-yes", "-upload", declare(false, withAttribute+"echo BIOS >/data/index.html"))
	g.Must("apply", "-yes", declare(true, "test -d /sys/firmware/efi && echo UEFI >>/data/index.html"))
	g.refuses("cloud-init has failed", "apply", "-yes", declare(false, "exit 3"))
	if page := g.page(); page != "BIOS\nUEFI\n" {
		t.Errorf("the page is %q", page)
	}

	g.await("linux-image-", "sbom", "show", "db")
	if bill := g.Must("sbom", "show", "db"); strings.Contains(bill, "unknown") || strings.Contains(bill, "linux-kernel") {
		t.Errorf("the bill has a gap, or the kernel twice:\n%s", bill)
	}
}

func TestLibvirtRawDiskIsScanned(t *testing.T) {
	soak.Only(t, soak.Full)
	t.Parallel()
	g := newGuests(t, 1, 1)
	defer g.LogIfFailed()
	image, err := g.hypervisors[1].MakeImage(g.Ctx, filepath.Join(harness.Built.Hello, "hello"))
	harness.FailOn(t, err)
	harness.FailOn(t, g.hypervisors[1].MakeDisk(g.Ctx, g.disk, image,
		"Package: libgreeting\nStatus: install ok installed\nVersion: 1\n\n"))
	harness.ScriptIn(t, g.Dir, "qemu-img convert -O raw db.qcow2 db.raw")

	g.Must("apply", "-yes", g.File(`service "db" {
		count = 0
		artifact { source = "./db.raw" }
		compute "libvirt" {}
		rollout { bake = "0s" }
	}`))
	g.await("libgreeting", "sbom", "show", "db")
}
