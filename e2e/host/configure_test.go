package host_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// crashingSource makes a driver crash some seconds after each start, on a machine with a certain file.
const crashingSource = `package main

import (
	"os"
	"time"
)

func init() {
	if _, err := os.Stat("/etc/crash"); err == nil && len(os.Args) == 1 {
		time.AfterFunc(8*time.Second, func() { panic("this version crashes") })
	}
}
`

const acmeService = `service "web" {
  count = 3
  artifact { source = "/opt/clerk/clerk" }
  compute "acme" { args = ["-listen", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/health"
    timeout     = "1m"
    healthy_for = "1s"
  }
  route "web" { listen = ":8080" }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}
`

const idleService = `service "idle" {
  compute "process" { command = ["sleep", "infinity"] }
  rollout { bake = "0s" }
}
`

// TestConfiguringACluster installs and upgrades a generated driver on three machines, and tries changes that fail.
// Clients call all machines meanwhile, and no request fails. It runs alone, because a trial has a time limit.
func TestConfiguringACluster(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	servers := newServers(t, host.Debian13, 3)
	l, first := newLaptop(servers), servers[0]
	l.generateDriver(first.repository)
	bootBare(servers...)

	l.run("instar cluster up -yes -package instar.deb ops@n1 n2 n3")
	for _, s := range servers {
		failOn(t, s.Copy(s.patiently(), s.clerk, "/opt/clerk/clerk"))
	}
	failOn(t, first.Copy(first.patiently(), "testdata/spread.hcl", "/root/web.hcl"))
	first.run("instar apply -yes web.hcl")
	var loads []*writers
	for _, s := range servers {
		loads = append(loads, s.startWritersAt("/health"))
	}

	const configure = "instar cluster configure nodes -yes -hold 15s "
	l.run("instar cluster configure -pull nodes; instar cluster configure nodes", "no node changes")
	l.run(`echo 'compute "acme" "local" {}' >>nodes/all.hcl`)
	l.run(configure + "-driver instar-compute-acme_1 -reason 'a new driver'")
	l.expectDriver(1, servers...)
	first.expect("the change is recorded", "instar node show n2 -settings >said; grep ops said; grep 'a new driver' said")

	// The upgrade begins while the service moves to the driver.
	failOn(t, first.Write(first.patiently(), "/root/web.hcl", acmeService))
	first.run("instar apply -yes -detach web.hcl")
	l.run(configure + "-driver instar-compute-acme_2")
	l.expectDriver(2, servers...)
	first.awaitServing(map[string]int{"web": 3})
	l.fails(`cp -r nodes less; sed -i '/^compute "acme"/d' less/all.hcl; instar cluster configure -yes less`,
		"less/all.hcl:", "in use by web")

	for _, s := range servers {
		s.run("sha256sum /etc/instar/instard.hcl >sum")
	}
	expectAsBefore := func() {
		t.Helper()
		for _, s := range servers {
			s.expect("its file is the old one", "sha256sum -c sum")
		}
		l.expectDriver(2, servers...)
		l.run("instar cluster configure nodes", "no node changes")
	}

	l.run(`second=$(` + configure + `-plan -driver instar-compute-acme_3 | grep -o 'ops@n.' | sed -n 2p)
		ssh $second sudo touch /etc/crash`)
	l.fails(configure+"-driver instar-compute-acme_3", "(2 of 3)", "take the change back", "as they were")
	expectAsBefore()

	// No machine has this address. With it in listen, instard does not start.
	wrong := fmt.Sprintf(`"%s:4748"`, l.network.Address(77))
	l.run(`cp -r nodes listen; sed -i 's/listen.*/listen = ` + wrong + `/' listen/n2.hcl
		cp -r nodes advertise; sed -i '/listen/a advertise = ` + wrong + `' advertise/n2.hcl`)
	l.fails("instar cluster configure -yes listen", "instard does not start", "as they were")
	l.killAt("instar cluster configure -yes -hold 5s -timeout 90s advertise", "n2: the cluster does not reach it")
	servers[1].awaitScript("the machine to undo the change", "sha256sum -c sum")
	first.awaitHarmlessLosses()
	expectAsBefore()

	l.run("instar cluster configure -undo -yes -hold 0s", "undone on n1, n2 and n3")
	l.expectDriver(1, servers...)
	for _, load := range loads {
		load.expectNoFailure()
		t.Logf("%s has answered %d requests", load.s.Name(), load.count())
	}
}

// TestReplacingAConfiguredMachine configures a cluster while a machine is dead, and adds a new one with the directory.
func TestReplacingAConfiguredMachine(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	l, last := newLaptop(servers), servers[2]
	l.generateDriver(last.repository)
	bootBare(servers...)
	l.run(`mkdir nodes; echo 'compute "acme" "local" {}' >nodes/all.hcl
		instar cluster up -yes -package instar.deb -settings nodes -driver instar-compute-acme_2 ops@n1 n2 n3`)

	last.run("sync")
	failOn(t, last.CutPower(last.patiently()))
	l.run(`echo 'volumes { allow = ["/srv"] }' >>nodes/all.hcl`)
	l.fails("instar cluster configure -yes nodes", "ops@n3", "at the end of the command: ops@n1 ops@n2\n")
	l.run("instar cluster configure -yes -hold 0s nodes ops@n1 n2", "left out: n3")
	l.run("instar cluster remove -wait n3")
	l.fails("instar cluster configure nodes", "nodes/n3.hcl:1")

	last.boot(false)
	last.run(`systemctl stop instard; instard teardown -yes -config /etc/instar/instard.hcl
		rm -r /var/lib/instar /etc/instar/instard.hcl*; hostname n4; echo '127.0.1.1 n4' >>/etc/hosts`)
	l.run("rm nodes/n3.hcl; instar cluster up -yes -settings nodes ops@n1 n3", "n4: send the driver acme from n1")
	last.expect("it has the settings", "grep /srv /etc/instar/instard.hcl")
	last.awaitScript("its driver", "test -e /var/lib/instar/drivers/targets/compute_acme_local/accepted.json")
	l.expectDriver(2, servers...)
	l.run("instar cluster configure nodes", "no node changes")
}

// TestConfiguringOneMachine tries the mistakes and the bad days that need no cluster.
func TestConfiguringOneMachine(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 1)
	bootBare(servers...)
	l, s := newLaptop(servers), servers[0]
	s.install(s.current)
	s.run(`echo 'derive "docker" { env = { A = "hunter2" } }' >>/etc/instar/instard.hcl; systemctl enable --now instard
		sha256sum /etc/instar/instard.hcl >sum`)

	const configure = "instar cluster configure -yes -hold 0s "
	l.fails(configure+"nodes ops@n1", "-pull nodes ops@n1")
	l.run(configure+"-pull nodes ops@n1; cat nodes/*; ! grep -r hunter2 nodes", "on_machine")
	l.run(configure+"nodes ops@n1", "no node changes")

	for mistake, want := range map[string]string{
		`traffic "proxy" "local" { trusted_proxies = ["10.0.0.0/33"] }`:         "/33",
		`compute "process" "local" { allowed_user = [] }`:                       "allowed_user",
		`compute "none" "local" {}`:                                             "no driver",
		`log { level = "loud" }`:                                                "not a log level",
		`cluster { listen = ":4748" }`:                                          "instar cluster up",
		`data_dir = "/srv"`:                                                     "cannot change",
		`driver "compute" "a" { sha256 = ["` + strings.Repeat("0", 64) + `"] }`: "-driver FILE",
	} {
		l.write("nodes/n1.hcl", "\ufeffoutput { max_age = \"1d\" }\r\n"+mistake+"\r\n")
		l.fails(configure+"nodes ops@n1", "nodes/n1.hcl:2: ", want, "nothing was changed")
	}
	l.run("rm nodes/n1.hcl; cp /bin/true instar-compute-a")
	l.fails(configure+"-driver instar-compute-a nodes ops@n1", "-driver: start instar-compute-a", "nothing was changed")
	l.run(`printf '\267' | dd of=instar-compute-a bs=1 seek=18 conv=notrunc`) // the processor in its header
	l.fails(configure+"-driver instar-compute-a nodes ops@n1", "is for aarch64")
	s.expect("nothing has changed", "sha256sum -c sum; ! find /var/lib/instar | grep instar-compute-a")

	// A second operator is refused, and then the first one's machine loses its power.
	l.write("nodes/voters.hcl", `compute "process" "local" { allowed_users = ["root"] }`)
	operator := l.command("exec instar cluster configure -yes -hold 20m -timeout 30m nodes ops@n1")
	failOn(t, operator.Start())
	s.awaitScript("the trial", "grep allowed_users /etc/instar/instard.hcl; instar node show n1 -settings | grep allowed")
	l.fails(configure+"nodes root@n1", "is at work, by ops")
	failOn(t, operator.Process.Kill())
	_ = operator.Wait() // it is killed
	failOn(t, s.CutPower(s.patiently()))
	s.boot(false)
	s.awaitScript("the old settings", "sha256sum -c sum; instar node show n1")
	s.expect("that is recorded", "instar node show n1 -settings | grep undone")

	l.run(configure+"nodes ops@n1 >said; cat said; ! grep hunter2 said", `allowed_users  ["root"]`)
	s.expect("it has both settings", "grep hunter2 /etc/instar/instard.hcl; grep root /etc/instar/instard.hcl")
	l.run(configure + "-undo ops@n1")
	s.expect("the file is back, with its comments", "sha256sum -c sum")
	l.fails(configure+"-undo ops@n1", "keep no change")

	s.run(`sed -i 's/"info"/"debug"/' /etc/instar/instard.hcl`)
	l.fails(configure+"nodes ops@n1", "edited on the machine: log.level", "configure -pull nodes ops@n1")
	l.run(configure+"-pull nodes ops@n1; "+configure+"nodes ops@n1", "edited after its start")
	s.run(`sed 's/"debug"/"warn"/' /etc/instar/instard.hcl >new.hcl; instard try new.hcl; instard try -confirm
		cmp new.hcl /etc/instar/instard.hcl`)
	l.run(configure+"-overwrite nodes ops@n1", `"warn" → "debug"`)
	s.expectNone("journalctl", "hunter2")

	failOn(t, s.Write(s.patiently(), "/root/idle.hcl", idleService))
	s.run("instar apply -yes idle.hcl")
	l.write("nodes/n1.hcl", `compute "process" "local" { _remove = true }`)
	l.fails(configure+"-plan nodes ops@n1", "nodes/n1.hcl:1: ", "in use by idle")
	l.run(configure+"-plan -force nodes ops@n1", "valid on n1")

	// The directory takes an allowance back that a service needs, and the machine has an unrelated edit.
	l.write("nodes/n1.hcl", "")
	l.write("nodes/voters.hcl", `compute "process" "local" { allowed_users = ["root", "daemon"] }`)
	l.run(configure + "-overwrite nodes ops@n1")
	s.run(`sed 's/idle/admin/; s/{ command.*/{\n command = ["sleep", "infinity"]\n user = "root"\n }/' idle.hcl >admin.hcl
		instar apply -yes admin.hcl`)
	l.write("nodes/voters.hcl", `compute "process" "local" { allowed_users = ["daemon"] }`)
	l.fails(configure+"nodes ops@n1", "nodes/voters.hcl:1: ", "service admin could not start again")

	s.run(`instar service delete -yes -wait admin; echo 'output { max_age = "2d" }' >>/etc/instar/instard.hcl`)
	l.run(configure + "-pull nodes ops@n1; " + configure + "nodes ops@n1")
	s.expect("it has the edit, and not the allowance", `grep max_age /etc/instar/instard.hcl
		! grep '"root"' /etc/instar/instard.hcl`)
}

// generateDriver builds instar-compute-acme_1, _2 and _3 with instar driver new. The last one has crashingSource.
func (l *laptop) generateDriver(repository string) {
	l.write("crash.go", crashingSource)
	build := exec.CommandContext(l.t.Context(), "sh", "-ec", `./instar driver new acme -kind compute -dir acme -sdk "$0"
		cd acme; build() { go build -trimpath -ldflags "-s -w -X main.version=0.$1.0" -o ../instar-compute-acme_$1; }
		build 1; build 2; mv ../crash.go .; build 3`, filepath.Join(repository, "sdk"))
	build.Dir, build.Env = l.dir, append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		l.t.Fatalf("%v\n%s", err, out)
	}
}

// expectDriver asks the kernels which binary the driver runs. The supervisors of its instances have arguments.
func (l *laptop) expectDriver(number int, servers ...*server) {
	l.t.Helper()
	want, err := l.command(fmt.Sprint("sha256sum <instar-compute-acme_", number)).Output()
	failOn(l.t, err)
	for _, s := range servers {
		got := s.run(`for pid in $(pgrep -f 'instar-compute-acme$'); do sha256sum </proc/$pid/exe; done`)
		if got != strings.TrimSpace(string(want)) {
			l.t.Errorf("%s does not run exactly version %d of the driver: %s", s.Name(), number, got)
		}
	}
}
