package routes

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The address carries routes, API and console, survives a power cut, and does not move back. `make bench-address`
// measures how fast.
func TestAddressSurvivesItsMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	first := f.open()
	f.says(1, fmt.Sprintf("%s   held by n%d\n", f.ip, first), "status")
	f.servesConsole()

	harness.FailOn(t, errors.Join(f.Lab.Unplug(f.Ctx, first, true), f.Lab.Vanish(f.Ctx, first)))
	// A power cut also takes the address, and the packets that wait for ARP. Those say that the holder resigns.
	f.run(first, "ip", "address", "flush", "to", f.ip)
	f.run(first, "ip", "neighbour", "flush", "all")
	second := f.servedBy(first)
	f.servesConsole()
	f.Await("instard has ended", func() bool { return !f.Nodes[first-1].Running() })
	harness.FailOn(t, errors.Join(f.Lab.Unplug(f.Ctx, first, false), f.Nodes[first-1].Start(f.Ctx), f.AwaitReady(f.Ctx)))
	f.Must(0, f.shop("2", ":8080")...)
	f.stays(second)

	for host := 1; host <= 3; host++ {
		harness.FailOn(t, f.Lab.DropVRRP(f.Ctx, host))
	}
	f.says(1, "is held by n1, n2 and n3 at the same time", "status")
	harness.FailOn(t, f.Lab.Heal(f.Ctx))
	f.servedBy()

	harness.FailOn(t, f.Lab.AddIPv6(f.Ctx))
	former := floating{f.Machines, f.ip}
	f.ip = f.Lab.Address6(100)
	f.says(1, "on one of n1, n2, n3", "plan", f.declaration(f.ip))
	f.says(1, "is in use by the machine", "plan", f.declaration(f.Lab.Address6(254)))
	f.Must(1, "apply", "-yes", "-timeout", "2m", f.declaration(f.ip))
	f.servedBy()
	f.Await("the former IP is free", func() bool { return len(former.holders()) == 0 })

	for host := 2; host <= 3; host++ {
		f.run(host, "ip", "address", "flush", "to", f.Lab.Address6(host))
	}
	f.says(2, "only n1 can hold address public", "status")
	f.stays(f.servedBy(2, 3))
	f.run(3, "ip", "address", "add", f.Lab.Address6(3)+"/64", "dev", "eth0", "nodad")
	f.says(2, "n1, n3", "address", "list")
	f.stays(1)
	f.run(1, "sh", "-c", `curl -s --unix-socket "$0" http://localhost/metrics | grep '^instar_address_held.* 1$'`,
		filepath.Join(f.Nodes[0].DataDir(), "instar.sock"))

	f.Must(2, "address", "remove", "public", "-yes", "-wait")
	if len(f.holders()) > 0 {
		t.Errorf("hosts %v have the removed address", f.holders())
	}
	f.Await("keepalived has ended", func() bool { return len(f.pids(1, "keepalived")) == 0 })
}

// servesConsole waits until a browser that trusts the CA of the cluster gets the console and the API at the address.
func (f *floating) servesConsole() {
	f.Helper()
	bundle, err := os.ReadFile(filepath.Join(f.Nodes[0].DataDir(), "identity/ca.crt"))
	harness.FailOn(f.T, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	browser := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DialContext: f.Lab.Dial, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
	}}
	for path, want := range map[string]int{"/": http.StatusOK, "/v1/status": http.StatusUnauthorized} {
		waittest.For(f, path+" at the address", func() error {
			response, err := browser.Get("https://" + net.JoinHostPort(f.ip, "4747") + path)
			if err != nil {
				return err
			}
			if response.StatusCode != want {
				err = errors.New(response.Status)
			}
			return errors.Join(err, response.Body.Close())
		})
	}
}

// I9: the address follows the proxies while no instard runs.
func TestAddressWorksWithoutInstard(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	first := f.open()
	adopted := f.pids(first, "keepalived")
	f.signal(first, "instar-traffic-keepalived", syscall.SIGKILL)
	f.Await("a new driver runs", func() bool { return len(f.pids(first, "instar-traffic-keepalived")) > 0 })
	f.stays(first)
	for host := 1; host <= 3; host++ {
		if host != first {
			harness.FailOn(t, f.Nodes[host-1].Kill())
		}
	}
	harness.FailOn(t, errors.Join(f.Nodes[first-1].Stop(f.Ctx), f.Nodes[first-1].StartAgain(f.Ctx)))
	f.says(first, fmt.Sprintf("held by n%d\n", first), "status") // without a quorum
	f.servesConsole()
	harness.FailOn(t, f.Nodes[first-1].Kill())
	f.stays(first)
	if !slices.Equal(adopted, f.pids(first, "keepalived")) {
		t.Error("keepalived was started again instead of being adopted")
	}

	f.signal(first, "instar-traffic-proxy", syscall.SIGSTOP)
	holder := f.servedBy(first)
	f.signal(first, "instar-traffic-proxy", syscall.SIGCONT)
	f.stays(holder)

	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		old := f.pids(holder, "keepalived")
		f.signal(holder, "keepalived", signal)
		f.Await("a new keepalived has released the address", func() bool {
			now := f.pids(holder, "keepalived")
			return len(now) == 2 && !slices.Contains(now, old[0]) && !slices.Contains(f.holders(), holder)
		})
		holder = f.servedBy()
	}

	f.signal(holder, "instar-traffic-proxy", syscall.SIGKILL)
	holder = f.servedBy(holder)
	harness.FailOn(t, f.Nodes[holder-1].Teardown(f.Ctx))
	if slices.Contains(f.holders(), holder) || len(f.pids(holder, "keepalived")) > 0 {
		t.Error("the teardown has left the address or keepalived")
	}
	f.servedBy(holder)
}

// A holder whose instard is dead cannot learn that its routes are old, or that it was removed.
func TestAddressLeavesOldRoutes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	first := f.open()
	harness.FailOn(t, f.Nodes[first-1].Kill())
	second := f.servedBy(first)
	f.Must(second-1, f.shop("2", ":8080")...)
	f.Must(second-1, "cluster", "remove", "-yes", f.Names[first-1])
	f.stays(second)
	f.servedBy(first)
}

// The address leaves a node that cannot open a route, and follows a proxy that has only TCP or only TLS.
func TestAddressFollowsOtherListeners(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	for _, kind := range []string{"tcp", "tls"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := newFloating(t)
			route, signal := `protocol = "tcp"`, syscall.SIGKILL
			if kind == "tls" {
				certificate, key := filepath.Join(f.Dir, "shop.crt"), filepath.Join(f.Dir, "shop.key")
				f.run(1, need.Program(t, "openssl"), "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop",
					"-out", certificate, "-keyout", key)
				route, signal = fmt.Sprintf("tls {\ncertificate = %q\nkey = %q\n}", certificate, key), syscall.SIGSTOP
			}
			f.Must(0, "apply", "-yes", "-timeout", "2m", f.declaration(f.ip))
			first := f.heldBy()
			squatter, err := f.Lab.Listen(f.Ctx, first, "tcp", ":8080")
			harness.FailOn(t, err)
			f.Must(0, "apply", "-yes", "-detach", f.write("shop.hcl", fmt.Sprintf(`service "shop" {
				artifact { source = %q }
				compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }
				port "http" {}
				route "shop" {
					listen = ":8080"
					port   = "http"
					%s
				}
			}`, harness.Built.Shop, route)))
			second := f.heldBy(first)
			harness.FailOn(t, squatter.Close())
			f.stays(second)
			for _, n := range f.Nodes {
				harness.FailOn(t, n.Kill())
			}
			f.signal(second, "instar-traffic-proxy", signal)
			f.heldBy(second)
			if signal == syscall.SIGSTOP {
				f.signal(second, "instar-traffic-proxy", syscall.SIGCONT)
			}
			log, err := os.ReadFile(filepath.Join(f.Nodes[second-1].DataDir(), "drivers/targets/traffic_proxy_local/log"))
			if err != nil || strings.Contains(string(log), "handshake") {
				t.Errorf("the probes must not fill the log of the proxy: %v\n%s", err, log)
			}
		})
	}
}

// No request waits for the instance of a machine without a network, although no instard takes it out of the route.
func TestAddressClosesConnectionsToAVanishedMachine(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	holder := f.open()
	for _, n := range f.Nodes {
		harness.FailOn(t, n.Kill())
	}
	f.servedBy() // the proxy now has an idle connection to each instance
	harness.FailOn(t, f.Lab.Unplug(f.Ctx, holder%3+1, true))
	customer := http.Client{Timeout: 25 * time.Second, Transport: &http.Transport{DialContext: f.Lab.Dial}}
	defer customer.CloseIdleConnections()
	for range 30 {
		response, err := customer.Get("http://" + f.ip + ":8080/api/products")
		harness.FailOn(t, err)
		harness.FailOn(t, response.Body.Close())
	}
	f.servedBy()
}

func TestAddressMovesBeforeMaintenance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	for i, n := range f.Nodes { // the update of a machine fails if it has the address
		config, err := os.ReadFile(n.DataDir() + ".hcl")
		harness.FailOn(t, err)
		f.write(f.Names[i]+".hcl", fmt.Sprintf("%s\nmaintenance { command = [\"/bin/sh\", \"-c\", %q] }\n",
			config, "! ip address | grep "+f.ip))
		harness.FailOn(t, errors.Join(n.Restart(f.Ctx), n.AwaitReady(f.Ctx)))
	}
	// Without instances, nothing else delays these two.
	f.Must(0, "apply", "-yes", "-timeout", "2m", f.declaration(f.ip))
	holder := f.heldBy()
	f.Must(0, "node", "drain", "-wait", f.Names[holder-1])
	if slices.Contains(f.holders(), holder) {
		t.Error("the drained node has the address")
	}
	f.Must(0, "node", "drain", "-undo", f.Names[holder-1])
	holder = f.heldBy(holder)
	f.stays(holder)
	f.Must(0, "patch", "run", "-yes", "-nodes", f.Names[holder-1])

	holder = f.open()
	n := f.Nodes[holder-1]
	f.movesFirst(holder, n.Binary("instard"), "shutdown", "-config", n.DataDir()+".hcl")
	harness.FailOn(t, errors.Join(n.Restart(f.Ctx), f.AwaitVoters(f.Ctx, 3)))
	f.Await("the leader to count the node as alive", func() bool { // until then it lets no other voter leave
		status, err := f.Nodes[holder%len(f.Nodes)].API.ClusterStatus(f.Ctx)
		return err == nil && !slices.ContainsFunc(status.Members, func(m core.MemberView) bool {
			return m.Status != nil && m.Status.State != core.NodeReady
		})
	})

	left := f.servedBy(holder)
	f.movesFirst(left, n.Binary("instar"), "cluster", "leave", "-drain")
	f.Await("keepalived has ended", func() bool { return len(f.pids(left, "keepalived")) == 0 })

	holder = f.servedBy(left)
	n = f.Nodes[holder-1]
	harness.FailOn(t, n.Kill())
	f.movesFirst(holder, n.Binary("instard"), "shutdown", "-config", n.DataDir()+".hcl")
}

// A restore changes no address before its approval.
func TestAddressAfterARestore(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	snapshot := filepath.Join(f.Dir, "snapshot")
	f.Must(0, "snapshot", "save", snapshot)
	holder := f.open()
	f.Must(0, "snapshot", "restore", "-yes", snapshot)
	f.stays(holder)
	f.Must(0, "recovery", "approve", "-yes")
	f.Await("the address, which the snapshot lacks, is free", func() bool { return len(f.holders()) == 0 })
}

func TestAddressIsMissedOnAStandaloneNode(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	repository, password := harness.ResticPlace(t)
	f.Must(0, "apply", "-yes", f.declaration(f.ip))
	f.Must(0, "backup", "init", repository, "-password-file", password)
	f.Must(0, "backup", "create")

	alone := harness.StartCluster(t, node.Options{Bin: harness.Built.Bin}, func(string) {})
	out := alone.Must("backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	alone.MustContain(out, "address public ("+f.ip+") does not answer")
	for _, command := range []string{"status", "cluster check"} {
		_, out := alone.Instar(strings.Fields(command)...)
		alone.MustContain(out, "no node holds address public")
	}
	alone.Must("address", "remove", "public", "-yes")
}

func TestAddressRefusalsAndAnotherKeepalived(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	program, theirs := need.Program(t, "keepalived"), floating{f.Machines, f.Lab.Address(200)}
	for host := 1; host <= 2; host++ {
		config := f.write(fmt.Sprint("theirs", host), fmt.Sprintf("vrrp_instance theirs {\ninterface eth0\n"+
			"virtual_router_id 51\npriority %d\nvirtual_ipaddress {\n%s/24\n}\n}\nbfd_instance peer {\nneighbor_ip %s\n}\n",
			200-50*host, theirs.ip, f.Lab.Address(3-host)))
		args := []string{program, "-nlGP", "-f", config, "-p", config + ".pid", "-r", config + ".vrrp"}
		if host == 2 { // the hosts share /run, where the first one holds the usual file
			args = append(args, "-b", config+".bfd")
		}

		command := f.command(f.Lab.Wrap(host, args))
		command.Stderr = os.Stderr // it says why it does not start
		harness.FailOn(t, command.Start())
	}
	f.Await("the operator's address is up", func() bool { return slices.Equal(theirs.holders(), []int{1}) })
	processes := f.pids(1, "keepalived")

	refused := func(want string, args ...string) {
		t.Helper()
		out, err := f.Nodes[1].CLI(f.Ctx, args...)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("want a refusal with %q, got %v: %s", want, err, out)
		}
	}
	for ip, want := range map[string]string{
		f.Lab.Address(254): "is in use by the machine with the hardware address",
		theirs.ip:          "is in use by node n1",
		f.Lab.Address(3):   "is the own IP of node n3",
		f.Lab.Address(255): "is reserved in the subnet",
		"10.177.1.100":     "is in no subnet of a node",
	} {
		refused(want, "apply", "-yes", f.declaration(ip))
	}
	refused(`use listen = ":8080"`, f.shop("1", f.ip+":8080")...)
	show := f.hideKeepalived(3)
	refused("n3 cannot hold it: keepalived is not installed: install the package", "apply", "-yes", f.declaration(f.ip))
	show()
	f.says(1, "no addresses", "address", "list")

	f.says(1, "and so not shop (127.0.0.1:8080)", f.shop("1", harness.ShopAddress)...)
	f.says(1, "n1, n2, n3", "address", "list")
	refused("has the IP", "apply", "-yes", f.write("second.hcl", fmt.Sprintf("address \"second\" { ip = %q }", f.ip)))
	theirs.stays(1)
	f.Must(0, "address", "remove", "public", "-yes", "-wait")
	f.Await("only the operator's keepalived runs", func() bool { return slices.Equal(f.pids(1, "keepalived"), processes) })
	if !slices.Equal(theirs.holders(), []int{1}) {
		t.Errorf("the operator's address is on %v", theirs.holders())
	}

	f.Must(0, "apply", "-yes", "-timeout", "2m", f.declaration(f.ip))
	for host := 1; host <= 3; host++ {
		f.hideKeepalived(host)
		f.signal(host, "keepalived", syscall.SIGKILL)
	}
	f.says(1, "no node holds address public", "status")
	f.says(1, "keepalived is not installed", "status")
}

// hideKeepalived hides the program from one instard, which has a mount namespace of its own.
func (f *floating) hideKeepalived(host int) (show func()) {
	enter := []string{"nsenter", "--mount", "--target", strconv.Itoa(f.Nodes[host-1].Pid())}
	installed, _ := filepath.Glob("/usr/sbin/keepalived") // it is found also if PATH has another version
	programs := slices.Compact(append(installed, need.Program(f.T, "keepalived")))
	for _, path := range programs {
		f.run(host, append(enter, "mount", "--bind", os.DevNull, path)...)
	}
	return func() { f.run(host, slices.Concat(enter, []string{"umount"}, programs)...) }
}
