package routes

import (
	"context"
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
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// firewalldScript runs firewalld with the backend $1, a bus of its own, and a configuration in the folder $0.
const firewalldScript = `mount -t tmpfs none /run; mount -t tmpfs none /var/log; mkdir "$0/config"
echo "FirewallBackend=$1" >"$0/config/firewalld.conf"
echo '<busconfig><listen>'"$DBUS_SYSTEM_BUS_ADDRESS"'</listen><policy context="default"><allow own="*"/>
<allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>' >"$0/bus.conf"
dbus-daemon --config-file="$0/bus.conf" --fork
exec firewalld --nofork --nopid --system-config "$0/config"`

// startFirewalld runs a firewalld on a host, and returns the host with the bus of that firewalld.
func startFirewalld(t *testing.T, hosts *lab.Lab, backend string) walledHost {
	t.Helper()
	need.Program(t, "firewalld")
	const bus = "DBUS_SYSTEM_BUS_ADDRESS=unix:abstract=instar-test" // only in the network namespace of the host
	h := newWalledHost(t, func(command []string) []string {
		return hosts.Wrap(1, append([]string{"env", bus}, command...))
	})
	command := h.enter([]string{
		"unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", firewalldScript, h.dir, backend,
	})
	daemon := exec.Command(command[0], command[1:]...)
	daemon.Stderr = t.Output()
	harness.FailOn(t, daemon.Start())
	t.Cleanup(func() { _, _ = daemon.Process.Kill(), daemon.Wait() })
	state := h.enter([]string{"firewall-cmd", "--state"})
	waittest.Until(t, "firewalld to run", func() bool { return exec.Command(state[0], state[1:]...).Run() == nil })
	return h
}

// The commands for firewalld open a port at once and for good. They keep the rules that Podman and libvirt have added
// only at runtime.
func TestCheckAgreesWithFirewalld(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Root(t)
	for name, test := range map[string]struct{ backend, assign string }{
		"the default zone":             {"nftables", "--zone=public --add-interface=$device"},
		"a zone of the source":         {"nftables", "--zone=work --add-source=$peer"},
		"libvirt with NAT":             {"nftables", "--zone=libvirt --add-interface=$device"},
		"routed libvirt":               {"nftables", "--zone=libvirt-routed --add-interface=$device"},
		"a zone with iptables":         {"iptables", "--zone=work --add-interface=$device"},
		"routed libvirt with iptables": {"iptables", "--zone=libvirt-routed --add-interface=$device"},
	} {
		t.Run(name, func(t *testing.T) {
			hosts, err := lab.New(t.Context(), 2)
			harness.FailOn(t, err)
			t.Cleanup(func() { harness.FailOn(t, hosts.Close()) })
			h := startFirewalld(t, hosts, test.backend)
			own, peer := hosts.Address(1), hosts.Address(2)
			config := filepath.Join(h.dir, "instard.hcl")
			text := "data_dir = %q\nnode { name = \"n1\" }\ncluster {\nlisten = \"%s:4748\"\npeers = [\"%s:4748\"]\n}\n"
			harness.FailOn(t, os.WriteFile(config, fmt.Appendf(nil, text, filepath.Join(h.dir, "data"), own, peer), 0o600))
			listener, err := hosts.Listen(t.Context(), 1, "tcp", own+":4748")
			harness.FailOn(t, err)
			t.Cleanup(func() { _ = listener.Close() })
			connect := func(limit time.Duration) error {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				conn, err := hosts.DialFrom(ctx, 2, "tcp", own+":4748")
				if err != nil {
					return err
				}
				return conn.Close()
			}
			assign := fmt.Sprintf("peer=%s device=$(ip -o address show to %s | cut -d ' ' -f 2); firewall-cmd %s", peer, own,
				test.assign)
			const ofPodman = "firewall-cmd --zone=trusted --%s-source=10.88.0.0/16"
			h.shell(assign + "; " + fmt.Sprintf(ofPodman, "add"))

			found := h.findings(config, "firewall")
			if len(found) != 2 || connect(time.Second) == nil || !strings.HasPrefix(found[0].Message, "firewalld blocks") {
				t.Fatalf("want two blocked ports: %+v", found)
			}
			h.shell(found[0].Command + "; " + found[1].Command)
			h.shell(fmt.Sprintf(ofPodman, "query"))
			harness.FailOn(t, connect(harness.Patience))
			h.shell("firewall-cmd --reload; " + assign)
			harness.FailOn(t, connect(harness.Patience))
			if found := h.findings(config, "firewall"); len(found) > 0 {
				t.Errorf("after the commands: %+v", found)
			}
		})
	}
}
