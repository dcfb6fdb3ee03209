package guests

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/hypervisor"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// smallHost is one node without a way out. Its guests have a network of libvirt, and a small storage.
type smallHost struct {
	*harness.Cluster
	hosts          *lab.Lab
	hypervisor     *hypervisor.Hypervisor
	storage, image string
}

const guestNetwork = `<network><name>guests</name><forward mode="open"/><bridge stp="off"/><dns enable="no"/>
	<ip address="192.0.2.1" prefix="24"><dhcp><range start="192.0.2.2" end="192.0.2.254"/></dhcp></ip></network>`

func newSmallHost(t *testing.T) *smallHost {
	need.Root(t)
	bin, err := harness.LibvirtBin()
	harness.FailOn(t, err)

	s := &smallHost{}
	s.hosts, err = lab.New(t.Context(), 1)
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, s.hosts.Close()) })
	enter := func(command []string) []string { return s.hosts.Enter(1, command) }

	// libvirtd sees only the mounts from before its start.
	s.storage, err = node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.Remove(s.storage)) })
	harness.FailOn(t, unix.Mount("storage", s.storage, "tmpfs", 0, "size=64m,mode=755"))
	t.Cleanup(func() { harness.FailOn(t, unix.Unmount(s.storage, unix.MNT_DETACH)) })

	s.hypervisor, err = hypervisor.StartWrapped(harness.Built.Repository, enter, "cpu", "cpuacct")
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, s.hypervisor.Stop()) })
	s.image, err = s.hypervisor.MakeImage(t.Context())
	harness.FailOn(t, err)
	harness.Execute(t, "qemu-img", "create", "-f", "qcow2", s.image+"/root.qcow2", "1G")

	dir := s.hypervisor.Dir
	harness.FailOn(t, os.WriteFile(dir+"/network.xml", []byte(guestNetwork), 0o600))
	_, err = s.hypervisor.Virsh(t.Context(), "net-define "+dir+"/network.xml; net-start guests")
	harness.FailOn(t, err)

	harness.FailOn(t, os.WriteFile(dir+"/instard.hcl", fmt.Appendf([]byte(guestProxy), `compute "libvirt" "local" {
		socket      = %q
		storage     = %q
		network     = "guests"
		accelerator = "emulation"
	}`, dir+"/libvirt-sock", s.storage), 0o600))
	s.Cluster = harness.StartCluster(t, node.Options{Bin: bin, Config: dir + "/instard.hcl", Wrap: enter}, func(string) {})
	return s
}

// shellServer runs the body of each request. Like any system, it writes to its disk when it starts. It notes its
// orderly end in /data.
const shellServer = `dd if=/dev/zero of=/dev/vda bs=1M count=8 conv=fsync
	mkdir -p /srv/cgi-bin; cd /srv; echo ok >index.html
	printf '#!/bin/sh\necho\nexec sh\n' >cgi-bin/sh; chmod +x cgi-bin/sh
	trap 'echo stopped >>/data/rows; exit' TERM; httpd -p 8080; sleep 3600 >&- 2>&- & wait`

// declare returns a service with a route, and further blocks.
func (s *smallHost) declare(name, blocks string) string {
	return fmt.Sprintf(`service %q {
		artifact { source = %q }
		resources { memory = "160MiB" }
		compute "libvirt" {
			command     = ["sh", "-c", %q]
			kernel_args = %q
		}
		port "http" {}
		route %[1]q { listen = "0.0.0.0:80" }
		rollout {
			bake          = "0s"
			keep_previous = "0s"
		}
		%[5]s
	}
	`, name, s.image, shellServer, hypervisor.KernelArgs, blocks)
}

// run returns the output of a script in the guest behind the route, or the error.
func (s *smallHost) run(script string) string {
	client := http.Client{
		Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: s.hosts.Dial},
	}
	url := "http://" + s.hosts.Address(1) + "/cgi-bin/sh"
	response, err := client.Post(url, "text/plain", strings.NewReader(script+"\nexit\n"))
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()

	output, _ := io.ReadAll(response.Body) // the caller checks it
	return strings.TrimSpace(string(output))
}

func (s *smallHost) awaitAnswer() {
	s.Helper()
	s.Await("the guest answers", func() bool { return s.run("echo ok") == "ok" })
}

func (s *smallHost) virsh(commands string) string {
	s.Helper()
	out, err := s.hypervisor.Virsh(s.Context(), commands)
	harness.FailOn(s.T, err)
	return strings.TrimSpace(out)
}

// The replacement needs the space that the paused guest has.
func TestGuestThatFillsTheStorageIsReplaced(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSmallHost(t)
	s.ApplyDeclarations(s.declare("web", `health "http" { failures = 100 }`))

	s.run("(yes >/dev/vda; sync) >&- 2>&- &")
	s.AwaitOutput(s.storage+" was full", "events")
	s.awaitAnswer()

	_ = os.WriteFile(s.storage+"/other", make([]byte, 64<<20), 0o600) // it does not fit
	s.AwaitOutput("the disk of "+s.storage, "status")
}

// The service has no health check, so only the driver can tell that the guest is cut off.
func TestGuestThatIsSuspendedOrDisconnected(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newSmallHost(t)
	s.ApplyDeclarations(s.declare("db", `volume "data" { path = "data" }`))
	s.awaitAnswer()
	s.MustContain(s.Must("drift"), "no drift")

	s.virsh("suspend " + s.virsh("list --name"))
	for id := range s.Running("db") {
		s.Must("instance", "replace", "-wait", id)
	}
	s.awaitAnswer()
	s.MustContain(s.run("cat /data/rows"), "stopped")

	s.virsh("net-destroy guests")
	s.AwaitOutput("disconnected from the bridge", "events")
	s.virsh("net-start guests")
	s.awaitAnswer()
}
