package host_test

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// TestFromBareMachines sets up three bare machines against obstacles and interruptions, and pulls each plug.
func TestFromBareMachines(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	bootBare(servers...)
	l := newLaptop(servers)
	const unconfirmed = "instar cluster up -package instar.deb ops@n1 n2 n3"
	up := unconfirmed + " -yes"

	servers[2].run(`mv /etc/sudoers.d/ops /root`)
	l.fails(up, "ops@n3", "a password is required", "nothing was changed")
	servers[2].run(`mv /root/ops /etc/sudoers.d; systemd-run -u squatter busybox httpd -f -p 4748`)
	l.fails(unconfirmed, "+ install instar "+version, "needs a confirmation")
	servers[0].expect("nothing is installed", `[ ! -e /etc/instar ]`)
	l.killAt(up, "n2: install")
	l.fails(up, "ops@n3: instard check", "4748 is in use by busybox")
	servers[2].run(`systemctl stop squatter`)
	l.killAt(up, "n3: join")
	l.run(up, "tolerates the loss of 1 voter")
	for _, s := range servers {
		s.expect("sudo logs its commands", `journalctl -t sudo | grep -q 'cluster'`)
		s.expectNone(`journalctl`, "instarjoin_")
		s.expectNone(`ls /var/tmp`, "instar-package")
	}

	l.write("web.hcl", webDeclaration)
	l.run("instar apply -yes web.hcl")
	l.run("instar cluster check")
	l.pullEachPlug(servers)
}

const webDeclaration = `service "web" {
  count = 3
  artifact { source = "./web" }
  compute "process" { command = ["./web", "-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" { path = "/health" }
  route "web" { listen = ":8080" }
}`

// killAt kills a command when it has printed a line.
func (l *laptop) killAt(command, line string) {
	l.t.Helper()
	cmd := l.command("exec " + command + " 2>&1")
	out, err := cmd.StdoutPipe()
	failOn(l.t, err)
	failOn(l.t, cmd.Start())
	defer func() { _ = cmd.Wait() }() // it is killed
	for lines := bufio.NewScanner(out); lines.Scan(); {
		l.t.Log(lines.Text())
		if strings.HasPrefix(lines.Text(), line) {
			failOn(l.t, cmd.Process.Kill())
			return
		}
	}
	l.t.Fatalf("%s has ended before %q", command, line)
}

// pullEachPlug cuts the power of one machine after the other, while the check says that this costs nothing. The service
// answers at its floating address, and gets all its instances back.
func (l *laptop) pullEachPlug(servers []*server) {
	floating := l.network.Address(100)
	l.write("address.hcl", fmt.Sprintf(`address "public" { ip = %q }`, floating))
	l.run("instar apply -yes address.hcl")
	for i, s := range servers {
		other := servers[(i+1)%len(servers)]
		other.awaitHarmlessLosses()
		failOn(l.t, s.CutPower(s.patiently()))
		other.await("an answer", func() error { return l.command("curl -fsm 5 http://" + floating + ":8080/health").Run() })
		other.await("the node to be down", func() error {
			view, err := other.api.NodeView(other.patiently(), s.Name())
			if err == nil && (view.Status == nil || view.Status.State != core.NodeDown) {
				return fmt.Errorf("its status is %+v", view.Status)
			}
			return err
		})
		other.await("three healthy instances", func() error {
			if healthy := other.status().Services[0].Healthy; healthy < 3 {
				return fmt.Errorf("%d are healthy", healthy)
			}
			return nil
		})
		if i == 0 { // the context has the address of this machine
			l.fails("instar cluster upgrade -yes instar.deb", "ops@n1", "nothing was changed")
			l.run("instar cluster up ops@n2", "logged in to https://"+other.Address())
			l.fails("instar cluster check", "unreachable already", "would have no quorum")
		}
		s.boot(false)
		other.awaitServing(map[string]int{"web": 3})
	}
}

// awaitHarmlessLosses waits until the check warns of no node. It uses the API, because repeated starts of the client
// would take the machine's only processor from instard.
func (s *server) awaitHarmlessLosses() {
	s.await("a check without warnings about nodes", func() error {
		check, err := s.api.ClusterCheck(s.patiently())
		for _, risk := range check.Risks {
			if risk.Node != "" && risk.Severity != core.SeverityNotice {
				return fmt.Errorf("%s: %s", risk.Node, risk.Message)
			}
		}
		return err
	})
}

// rpmSpec makes an RPM package of the unpacked Debian package. Debian's rpm does not know that there is a shell.
const rpmSpec = `Name: instar
Version: ` + version + `
Release: %{number}
Summary: instar
License: Apache-2.0
AutoReqProv: no
Provides: /bin/sh
%define __os_install_post %{nil}
%define _binary_payload w.ufdio
%define _build_id_links none
%define debug_package %{nil}
%description
%install
cd /root/tree && cp -al --parents etc usr/bin usr/lib %{buildroot}
%post -f /root/tree/DEBIAN/postinst
%files
/usr/bin/*
/usr/lib/systemd/system/*
%config(noreplace) /etc/instar/instard.hcl
`

// TestAddingAMachine adds and upgrades a machine with rpm, which the laptop reaches only through a jump host.
func TestAddingAMachine(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	servers := newServers(t, host.Debian13, 2)
	bootBare(servers...)
	l, s := newLaptop(servers), servers[1]
	l.run(`printf 'Host n2\n  ProxyJump root@n1\n' >>ssh_config; instar cluster up -yes -package instar.deb root@n1`)
	failOn(l.t, s.Copy(s.patiently(), s.current, "/root/instar.deb"))
	failOn(l.t, s.Write(s.patiently(), "/root/instar.spec", rpmSpec))
	s.run(`dpkg-deb -R instar.deb tree; for n in 1 2; do rpmbuild -bb -D "number $n" instar.spec; done`)
	l.run(`for n in 1 2; do ssh root@` + s.Address() + ` cat "rpmbuild/RPMS/*/instar-*-$n.*.rpm" >$n.rpm; done`)
	s.run(`iptables -A INPUT -p tcp --syn -s "${SSH_CONNECTION%% *}" -j DROP; rpm -i rpmbuild/RPMS/*/instar-*-1.*.rpm`)

	l.run("instar cluster up -plan ops@n2 n1", "+ write") // rpm knows that the configuration is unchanged
	// rpm 6 has this setting by default.
	s.run(`rpm -e instar; mkdir -p /etc/rpm; echo '%_pkgverify_level all' >/etc/rpm/macros.verify`)
	l.run("instar cluster up -yes -package 1.rpm -network "+s.Address()+"/24 ops@n2 n1", "has 2 nodes")
	l.fails("instar cluster upgrade -yes 2.rpm", "ops@n1: its instar was not installed from a package of this format")
	l.run("instar cluster upgrade -yes 2.rpm ops@n2", "n2: ready", "not upgraded: n1")
	l.fails("instar cluster upgrade -yes 1.rpm ops@n2", "downgrade")

	l.run(`export HOME=$PWD/visitor; instar cluster up ops@n2 >said; cat said
		$(grep 'ssh -N' said | sed 's/ssh -N/ssh -f -M -S tunnel -N/') >/dev/null 2>&1
		instar whoami; ssh -S tunnel -O exit n2`, "admin")
}
