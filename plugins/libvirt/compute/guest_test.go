package compute

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// rig is a driver with the specification of one instance.
type rig struct {
	*testing.T
	driver *Driver
	spec   sdk.InstanceSpec
	domain string
}

func newRig(t *testing.T, source, target string) *rig {
	t.Helper()
	req, d := newRequest(t, target), newDriver(t)
	// Parallel tests share one libvirtd, and a driver takes each guest with the name of its node for its own.
	req.Node = "n-" + shortHash(req.Cluster)
	failOn(t, d.Configure(t.Context(), req))
	a, err := d.Resolve(t.Context(), sdk.Artifact{Source: source})
	failOn(t, err)
	t.Cleanup(func() { failOn(t, d.Destroy(context.Background(), "web-1", 0)) })
	return &rig{t, d, sdk.InstanceSpec{
		ID: "web-1", Cluster: req.Cluster, Service: "web", Revision: 1, RevisionDigest: "1", Artifact: a,
		Resources: sdk.Resources{Memory: 160 << 20}, Ports: []sdk.Port{{Name: "http"}},
	}, domainName(req.Cluster, "web-1")}
}

func parallel(t *testing.T) {
	t.Helper()
	needLibvirt(t)
	t.Parallel()
}

func (r *rig) create() sdk.Instance {
	r.Helper()
	i, err := r.driver.Create(r.Context(), r.spec)
	failOn(r, err)
	return i
}

func (r *rig) inspect() sdk.Instance {
	r.Helper()
	i, err := r.driver.Inspect(r.Context(), r.spec.ID)
	failOn(r, err)
	return i
}

func (r *rig) target() *target {
	s, err := r.driver.Session()
	if err != nil {
		r.Fatal(err)
	}
	return s.Current()
}

func (r *rig) health() sdk.Health { return r.target().health(r.Context()) }

// wantRefusal checks that Create fails and leaves nothing.
func (r *rig) wantRefusal(spec sdk.InstanceSpec, message string) {
	r.Helper()
	_, err := r.driver.Create(r.Context(), spec)
	wantMatch(r.T, fmt.Sprint(err), message)
	r.wantNothing()
}

func (r *rig) wantNothing() {
	r.Helper()
	t := r.target()
	for _, path := range []string{t.instanceDir(r.spec.ID), t.seeds.Path(r.spec.ID, 0)} {
		if _, err := os.Stat(path); err == nil {
			r.Errorf("%s is left", path)
		}
	}
	if left := domainsOf(r, r.spec.Cluster); len(left) > 0 {
		r.Errorf("the domains %q are left", left)
	}
}

func wantMatch(t *testing.T, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("got %q, want %q", text, pattern)
	}
}

// One guest shows the network, the limits, the overlay, the volume and the grace period, because a boot is expensive.
func TestGuestOnNetwork(t *testing.T) {
	parallel(t)
	dir, volume := t.TempDir(), t.TempDir()
	failOn(t, os.CopyFS(dir, os.DirFS(bed.linux)))
	failOn(t, exec.Command("qemu-img", "convert", "-O", "qcow2", bed.halting, dir+"/root.qcow2").Run())
	failOn(t, os.WriteFile(dir+"/network.xml",
		[]byte(`<network><name>guests</name><forward mode="open"/><bridge stp="off"/><dns enable="no"/>
		<ip address="192.0.2.1" prefix="24"><dhcp><range start="192.0.2.7" end="192.0.2.7"/></dhcp></ip></network>`), 0o600))
	virsh(t, "net-define", dir+"/network.xml")
	t.Cleanup(func() { virsh(t, "net-destroy guests; net-undefine guests") })
	r := newRig(t, dir, `, "network": "guests"`)
	wantMatch(t, r.health().Reason, "virsh net-start guests")
	virsh(t, "net-start", "guests")
	wantMatch(t, r.health().Attributes[sdk.NodeAddress], `^192.0.2.1$`)

	r.spec.Resources.CPU = 900
	r.spec.Volumes = []sdk.Volume{{Path: "my data", Source: volume}}
	r.spec.Mounts = []sdk.Mount{{Path: "etc/key", Data: []byte("k"), Secret: true}, {Path: "empty"}}
	r.spec.Config = append([]byte(`{"disk_size": "4MiB", `), script(`trap 'echo stopped >"/my data/last"; exit' TERM
		echo changed >/dev/vda; sync; echo $(blockdev --getsize64 /dev/vda) $(stat -c %a:%s /etc/key /empty) >index.html
		httpd -p $INSTAR_PORT_HTTP; sleep 3600 >&- 2>&- & wait`)[1:]...)
	address := r.create().Addresses["http"]
	wantMatch(t, address, `^192.0.2.7:8080$`)
	client := http.Client{Timeout: patience, Transport: &http.Transport{}}
	waittest.Until(t, "the guest answers", func() bool {
		resp, err := client.Get("http://" + address)
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		page, err := io.ReadAll(resp.Body)
		failOn(t, err)
		wantMatch(t, string(page), `^4194304 400:1 444:0\n$`)
		return true
	})
	wantMatch(t, virsh(t, "schedinfo", r.domain), `vcpu_quota *: 90000\n`)
	wantMatch(t, virsh(t, "dominfo", r.domain), `Max memory: *163840 KiB`)
	if used, err := new(poller).sample(t.Context(), r.target()); len(used) != 1 || used[0].CPUNanos == 0 ||
		used[0].Memory < 10<<20 {
		t.Errorf("usage is %+v, %v", used, err)
	}

	failOn(t, r.driver.Destroy(t.Context(), r.spec.ID, patience))
	waittest.Until(t, "the only address of the network is free", func() bool {
		return !strings.Contains(virsh(t, "net-dhcp-leases", "guests"), "192.0.2.7")
	})
	last, err := os.ReadFile(filepath.Join(volume, "last"))
	failOn(t, err)
	wantMatch(t, string(last), "stopped")
	stored, err := r.target().images.Open(r.spec.Artifact.Digest)
	failOn(t, err)
	failOn(t, exec.Command("cmp", stored.Disk, dir+"/root.qcow2").Run())
	r.wantNothing()
}

// The guest answers like qemu-guest-agent, which is too large for its image.
func TestAddressFromAgent(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.linux, `, "bridge": "br0"`)
	wantMatch(t, r.health().Reason, `bridge "br0"`)
	failOn(t, exec.Command("ip", "link", "add", "br0", "up", "type", "bridge").Run())
	t.Cleanup(func() { failOn(t, exec.Command("ip", "link", "delete", "br0").Run()) })
	entry := `{"name": %q, "hardware-address": %q, "ip-addresses": [{"ip-address-type": "ipv6", "ip-address": ` +
		`"fe80::1", "prefix": 64}, ` +
		`{"ip-address-type": "ipv4", "ip-address": %q, "prefix": 24}]}`
	answerOf := func(id string) map[string]string {
		return map[string]string{"ANSWER": fmt.Sprintf(`{"return": [`+entry+","+entry+"]}",
			"docker0", "02:00:00:00:00:01", "203.0.113.1", "eth0", macOf(domainName(r.spec.Cluster, id)), "198.51.100.7")}
	}
	r.spec.Env = answerOf(r.spec.ID)
	r.spec.Config = script(`until grep -qs guest_agent /sys/class/virtio-ports/*/name; do sleep 1; done
		exec <>/dev/$(grep -l guest_agent /sys/class/virtio-ports/*/name | cut -d/ -f5) >&0
		while :; do
			read -r request || { sleep 1; continue; } # the port reads as empty until libvirt has connected
			case $request in *guest-sync*) echo "{\"return\": $(echo "$request" | tr -cd 0-9)}" ;; *) echo "$ANSWER" ;; esac
		done`)
	wantMatch(t, r.create().Addresses["http"], `^198.51.100.7:8080$`)

	twin := r.spec
	twin.ID, twin.Env = "web-2", answerOf("web-2")
	_, err := r.driver.Create(t.Context(), twin)
	wantMatch(t, fmt.Sprint(err), "the address 198.51.100.7, which the instance web-1 has")
	wantMatch(t, strings.Join(domainsOf(t, r.spec.Cluster), " "), "^"+r.domain+"$")

	silent := newRig(t, bed.halting, `, "bridge": "br0", "address_timeout": "1ms"`)
	silent.wantRefusal(silent.spec, "no IPv4 address after 1ms")
}

func TestChangesByHand(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, "")
	r.create()
	virsh(t, "schedinfo", r.domain, "--live", "vcpu_quota=50000")
	wantMatch(t, strings.Join(r.inspect().Drift.Changes, ";"), "^the definition of its CPU limit has changed$")
	virsh(t, "destroy", r.domain)
	wantMatch(t, fmt.Sprint(r.create().Exit), "stopped through libvirt")
	virsh(t, "snapshot-create", r.domain)
	virsh(t, "start", r.domain)
	wantMatch(t, strings.Join(r.inspect().Drift.Changes, ";"), "^the virtual machine was stopped and started again$")
	virsh(t, "managedsave", r.domain) // as at a shutdown of the node
	wantMatch(t, string(r.inspect().State), "exited")
	failOn(t, r.driver.Destroy(t.Context(), r.spec.ID, 0))
	r.wantNothing()
}

func TestPruneRemovesFilesOfUndefinedDomain(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, "")
	r.create()
	virsh(t, "destroy "+r.domain+"; undefine "+r.domain)
	_, err := r.driver.Prune(t.Context(), nil)
	failOn(t, err)
	r.wantNothing()
}

func TestDestroyWithUEFI(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, "")
	r.spec.Config = json.RawMessage(`{"uefi": true}`)
	r.create()
	wantMatch(t, virsh(t, "dumpxml", r.domain), "<nvram")
	failOn(t, r.driver.Destroy(t.Context(), r.spec.ID, 0))
	r.wantNothing()
}

func TestUnbootableDiskExits(t *testing.T) {
	parallel(t)
	empty := filepath.Join(t.TempDir(), "empty.qcow2")
	failOn(t, exec.Command("qemu-img", "create", "-f", "qcow2", empty, "1M").Run())
	r := newRig(t, empty, "")
	r.create()
	waittest.Until(t, "the guest exits", func() bool { return r.inspect().State == sdk.StateExited })
	wantMatch(t, r.inspect().Exit.Message, "failed to boot")
}

func TestUsedPortsAreSkipped(t *testing.T) {
	parallel(t)
	l, err := net.Listen("tcp", "127.0.0.1:2000") // the tests have a network namespace
	failOn(t, err)
	defer func() { _ = l.Close() }()
	r := newRig(t, bed.halting, `, "port_range": "2000-2001"`)
	two := r.spec
	two.Ports = []sdk.Port{{Name: "a"}, {Name: "b"}}
	r.wantRefusal(two, "no port of port_range 2000-2001 is free")
	wantMatch(t, r.create().Addresses["http"], "^127.0.0.1:2001$")
}

// QEMU is stopped, so all connections must fit into the backlog.
func TestForwardedPortsTakeABurst(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, "")
	r.spec.Ports = []sdk.Port{{Name: "a"}, {Name: "b"}}
	addresses, qemu := r.create().Addresses, findQEMU(r.domain)
	if len(addresses) != 2 || len(qemu) != 1 {
		t.Fatalf("got the addresses %v and the processes %v, want two and one", addresses, qemu)
	}
	failOn(t, syscall.Kill(qemu[0], syscall.SIGSTOP))
	defer func() { failOn(t, syscall.Kill(qemu[0], syscall.SIGCONT)) }()
	for port, address := range addresses {
		for n := range 100 {
			c, err := net.DialTimeout("tcp", address, time.Minute)
			if err != nil {
				t.Fatalf("connection %d to port %s: %v", n, port, err)
			}
			t.Cleanup(func() { _ = c.Close() })
		}
	}
}

func TestInvalidWorkloads(t *testing.T) {
	parallel(t)
	r := newRig(t, bed.halting, "")
	for config, message := range map[string]string{
		`{"disk_size": "large"}`:          "^disk_size: .*example: 20GiB",
		`{"disk_size": 20}`:               "^disk_size: .*smaller",
		`{"kernel_args": "quiet"}`:        "^kernel_args: ",
		`{"user_data": "packages: [ed]"}`: "^user_data: .*#cloud-config",
		`{"command": ["${port.other}"]}`:  `^command\[0\]: `,
	} {
		r.spec.Config = json.RawMessage(config)
		r.wantRefusal(r.spec, message)
	}
}

func TestInvalidTargets(t *testing.T) {
	for attribute, value := range map[string]string{
		"socket": `"qemu:///system"`, "storage": `"images"`, "accelerator": `"xen"`, "address": `"0.0.0.0"`,
		"port_range": `"9-1"`,
		"bridge":     `"br0", "network": "default"`, "address_timeout": `"5"`, "max_image_size": `"-1"`,
	} {
		err := newDriver(t).Configure(t.Context(), sdk.ConfigureRequest{
			StateDir: t.TempDir(), Config: fmt.Appendf(nil, `{%q: %s}`, attribute, value),
		})
		wantMatch(t, fmt.Sprint(err), "^"+attribute+": ")
	}
}

// The probe of KVM is tested with emulation, which every machine has.
func TestFirmwareProbe(t *testing.T) {
	parallel(t)
	target := newRig(t, bed.halting, "").target()
	failOn(t, target.call(t.Context(), patience, func(api *libvirt.Libvirt) error {
		problem, err := tryFirmware(t.Context(), api, "qemu", time.Hour)
		failOn(t, err)
		wantMatch(t, problem, "^$")
		problem, err = tryFirmware(t.Context(), api, "hvf", time.Hour)
		wantMatch(t, problem, "does not start")
		return err
	}))
}
