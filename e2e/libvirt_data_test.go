package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/hypervisor"
	"github.com/instarhq/instar/e2e/lab"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// guestPatience is the time limit for emulated guests, of which guestfish starts one, too.
const guestPatience = 20 * time.Minute

// guests is a cluster without a way out, in which all nodes but the first leader have libvirt.
type guests struct {
	*replicated
	hypervisors map[int]*hypervisor.Hypervisor // by the index of the node
	bin, disk   string
	rows        string // that the ledger has acknowledged
}

const guestProxy = "traffic \"proxy\" \"local\" { connect_patience = \"30s\" }\n"

func newGuests(t *testing.T, voters, workers int) *guests {
	need.Root(t)
	need.Program(t, "guestfish")
	g := &guests{hypervisors: map[int]*hypervisor.Hypervisor{}, bin: t.TempDir()}
	bin, err := libvirtBin()
	failOn(t, err)
	failOn(t, node.Link(g.bin, bin))
	failOn(t, node.BuildScanner(t.Context(), built.repository, g.bin))

	m, _ := newMembersBy(t, g.bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		enter, targets := o.Wrap, map[int]string{}
		for host := 2; host <= voters+workers; host++ {
			h, err := hypervisor.StartWrapped(built.repository, func(c []string) []string { return enter(host, c) },
				"cpu", "cpuacct")
			failOn(t, err)
			t.Cleanup(func() { failOn(t, h.Stop()) })
			g.hypervisors[host-1], targets[host] = h, h.Target()
		}
		tools, err := g.hypervisors[1].MakeGuestfish(t.Context())
		failOn(t, err)

		o.Voters, o.Workers, o.Member = voters, workers, `node_grace = "30s"`
		o.NodeConfig = func(host int) string { return targets[host] + guestProxy }
		o.Wrap = func(host int, command []string) []string {
			return enter(host, append([]string{"env", "PATH=" + tools + ":" + os.Getenv("PATH")}, command...))
		}
	})
	g.replicated = &replicated{members: m, t: t, ctx: t.Context(), dir: t.TempDir()}
	g.disk = filepath.Join(g.dir, "db.qcow2")
	return g
}

// await waits until a command prints a text.
func (g *guests) await(text string, args ...string) {
	g.t.Helper()
	failOn(g.t, waittest.Poll(g.ctx, guestPatience, "instar "+strings.Join(args, " ")+" says "+text, func() error {
		out, _ := g.Nodes[g.at].CLI(g.ctx, args...)
		if strings.Contains(out, text) {
			return nil
		}
		_ = retry.Pause(g.ctx, 2*time.Second) // the guests need the processor
		return fmt.Errorf("it says:\n%s", out)
	}))
}

func (g *guests) refuses(text string, args ...string) {
	g.t.Helper()
	if out, err := g.Nodes[g.at].CLI(g.ctx, args...); err == nil || !strings.Contains(out, text) {
		g.t.Errorf("instar %s: got %v, want a failure with %q:\n%s", strings.Join(args, " "), err, text, out)
	}
}

// running returns the running domains of a node. Each boots only once.
func (g *guests) running(i int) string {
	out, err := g.hypervisors[i].Virsh(g.ctx, "list --name")
	failOn(g.t, err)
	return strings.TrimSpace(out)
}

func (g *guests) page() string {
	return string((&writers{url: "http://" + g.hosts.Address(g.at+1) + ":8080", dial: g.dial}).read(g.t))
}

// addRow checks that the ledger has all rows so far, and adds one.
func (g *guests) addRow(row string) {
	g.t.Helper()
	waittest.Until(g.t, "the ledger has the rows before: "+row, func() bool { return g.page() == g.rows })

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: g.dial}}
	response, err := client.Post("http://"+g.hosts.Address(g.at+1)+":8080", "text/plain", strings.NewReader(row))
	failOn(g.t, err)
	failOn(g.t, response.Body.Close())
	g.rows += row + "\n"
	g.t.Log(time.Now().Format(time.TimeOnly), row)
}

// buildDisk makes and signs the disk of the ledger, with a version of the kernel's package.
func (g *guests) buildDisk(image, version string) {
	failOn(g.t, g.hypervisors[1].MakeDisk(g.ctx, g.disk, image, "Package: linux-image-6.1.0-1-amd64\n"+
		"Status: install ok installed\nSource: linux-signed-amd64\nVersion: "+version+"\n\n"))
	scriptIn(g.t, g.dir, "gzip -1 <db.qcow2 >db.gz; openssl dgst -sha256 -sign key.pem -out db.gz.sig db.gz")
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
	defer g.logIfFailed()
	failOn(t, node.BuildPackage(g.ctx, built.repository, "./e2e/ledger", g.dir+"/"))
	image, err := g.hypervisors[1].MakeImage(g.ctx, g.dir+"/ledger")
	failOn(t, err)

	// Only a signed disk is deployed.
	scriptIn(t, g.dir, "openssl ecparam -genkey -name prime256v1 -out key.pem; openssl pkey -in key.pem -pubout >key.pub")
	g.must("policy", "apply", "-yes", g.file(`policy "signed" {
		level = "deny"
		rule "signatures" { keys = [file("key.pub")] }
	}`))
	g.buildDisk(image, "6.1.1-1")
	g.refuses("sign", "apply", "-yes", g.file(strings.Replace(guestLedger, "db.gz", "db.qcow2", 1)))
	if plan := g.must("apply", "-yes", g.file(guestLedger)); !strings.Contains(plan, "file locks do not work") {
		t.Errorf("the plan does not warn of locks:\n%s", plan)
	}
	g.addRow("deployed")

	g.must("service", "scale", "db", "2")
	g.must("service", "scale", "db", "1")
	home, _ := g.awaitCopies()
	waittest.Until(t, "one guest is left", func() bool { return len(strings.Fields(g.running(home))) == 1 })
	g.addRow("scaled")

	g.patchKernel(image)
	g.addRow("patched")

	// From here on, only the cluster has the disk.
	g.must("apply", "-yes", "-upload", g.file(guestLedger))
	scriptIn(t, g.dir, "rm db.gz db.qcow2")
	g.await("/uploaded/db/db.gz", "export", "db")
	waittest.Until(t, "one guest is left", func() bool { return len(strings.Fields(g.running(home))) == 1 })
	g.killVirtiofsd(home)
	g.addRow("lost virtiofsd")

	_, holder := g.awaitCopies()
	waittest.Until(t, "the guest has a guard", func() bool { return !strings.Contains(g.must("status"), "no guard") })
	failOn(t, g.hosts.Isolate(g.ctx, home+1))
	g.awaitMoveFrom(home)
	if left := g.running(home); left != "" {
		t.Errorf("%s was not fenced", left)
	}
	failOn(t, g.hosts.Heal(g.ctx))
	g.addRow("failed over")

	g.loseSite(holder)
	g.addRow("restored")
}

func (g *guests) patchKernel(image string) {
	advisory, report := filepath.Join(g.dir, "kernel.json"), filepath.Join(g.dir, "report.html")
	failOn(g.t, os.WriteFile(advisory, []byte(kernelAdvisory), 0o600))
	g.must("advisories", "import", advisory)
	g.await("CVE-2099-0001", "vulnerabilities", "-service", "db")

	g.buildDisk(image, "6.1.2-1")
	g.must("patch", "run", "-yes", "db")
	g.await("CVE-2099-0001", "vulnerabilities", "blocked")
	g.must("patch", "report", "CVE-2099-0001", "-out", report)
	g.must("report", "verify", report)
	g.must("audit", "verify")
}

// killVirtiofsd returns when the guest of a node was replaced.
func (g *guests) killVirtiofsd(i int) {
	before := g.running(i)
	found := scriptIn(g.t, g.dir, "pgrep -n -f '^[^ ]*virtiofsd .*"+g.volumes(i, "")+"'")
	pid, err := strconv.Atoi(strings.TrimSpace(found))
	failOn(g.t, err)
	failOn(g.t, unix.Kill(pid, unix.SIGKILL))
	waittest.Until(g.t, "the guest is replaced", func() bool { return !strings.Contains(g.running(i), before) })
}

// loseSite takes a backup of the running guest, and restores it on an empty node.
func (g *guests) loseSite(home int) {
	repository, password := resticPlace(g.t)
	before := g.running(home)
	g.awaitCopies()
	g.must("backup", "init", repository, "-password-file", password)
	g.must("backup", "create")
	if after := g.running(home); after != before {
		g.t.Errorf("the backup has replaced %s by %s", before, after)
	}

	failOn(g.t, g.Teardown(g.ctx))
	h := g.hypervisors[home]
	failOn(g.t, os.RemoveAll(filepath.Join(h.Dir, "storage")))
	fresh := startCluster(g.t, node.Options{
		Bin: g.bin, Config: g.file(h.Target() + guestProxy),
		Wrap: func(command []string) []string { return g.hosts.Enter(home+1, command) },
	}, func(string) {})
	fresh.must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	g.at = home
}

// A Debian disk is uploaded to a cluster in which only a worker has libvirt.
func TestLibvirtDebianWithCloudInit(t *testing.T) {
	soak.Only(t, soak.Full)
	t.Parallel()
	g := newGuests(t, 1, 1)
	defer g.logIfFailed()
	execute(t, filepath.Join(built.repository, "examples/vm/make-debian"), g.disk)
	declare := func(uefi bool, runcmd string) string {
		return g.file(fmt.Sprintf(`service "db" {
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
	g.must("apply", "-yes", "-upload", declare(false, withAttribute+"echo BIOS >/data/index.html"))
	g.must("apply", "-yes", declare(true, "test -d /sys/firmware/efi && echo UEFI >>/data/index.html"))
	g.refuses("cloud-init has failed", "apply", "-yes", declare(false, "exit 3"))
	if page := g.page(); page != "BIOS\nUEFI\n" {
		t.Errorf("the page is %q", page)
	}

	g.await("linux-image-", "sbom", "show", "db")
	if bill := g.must("sbom", "show", "db"); strings.Contains(bill, "unknown") || strings.Contains(bill, "linux-kernel") {
		t.Errorf("the bill has a gap, or the kernel twice:\n%s", bill)
	}
}
