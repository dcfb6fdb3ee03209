package setup

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
)

// traits change a bare machine.
var traits = map[string]func(*machine){
	"bare":       func(*machine) {},
	"installed":  func(m *machine) { m.version, m.offer.installed = "1", "1" },
	"upgraded":   func(m *machine) { m.version, m.offer.installed = "2", "2" },
	"incomplete": func(m *machine) { m.isIncomplete = true },
	"edited":     func(m *machine) { m.isEdited = true },
	"configured": func(m *machine) { m.isEdited, m.config.address = true, m.reachedAt.String()+":1" },
	"running":    func(m *machine) { m.isRunning = true },
	"stopped":    func(m *machine) { m.isRunning = false },
	"data":       func(m *machine) { m.hasStore = true },
	"joined":     func(m *machine) { m.membership = &membership{Name: "prod", ID: "a", Role: core.RoleVoter} },
	"worker":     func(m *machine) { m.membership.Role = core.RoleWorker },
	"foreign":    func(m *machine) { m.membership.ID = "b" },
	"left":       func(m *machine) { m.membership.Phase = "left" },
	"named":      func(m *machine) { m.config.cluster = "other" },
	"clone":      func(m *machine) { m.name = "n1" },
	"nameless":   func(m *machine) { m.name = "localhost" },
	"late":       func(m *machine) { m.clock = -time.Hour },
	"openrc":     func(m *machine) { m.hasSystemd = false },
	"tunnel":     func(m *machine) { m.reachedAt = netip.IPv6Loopback() },
	"nat":        func(m *machine) { m.reachedAt = netip.MustParseAddr("10.0.2.15") },
	"arm":        func(m *machine) { m.offer.ownProcessor = "arm64" },
	"newer":      func(m *machine) { m.offer.isOlder = true },
	"copied":     func(m *machine) { m.offer.installed = "" },
	"scanner":    func(m *machine) { m.offer.name = "instar-scanner" },
	"nomanager":  func(m *machine) { m.offer = &offer{} },
	"witness":    func(m *machine) { m.isWitness = true },
	"targets":    func(m *machine) { m.config.hasCompute = true },
	"nopackage":  func(m *machine) { m.offer = nil },
	// These change only the status.
	"removed": func(*machine) {}, "known": func(*machine) {}, "stale": func(*machine) {},
}

// arrange returns the machines n1, n2, … with some traits each, and their status. n1 is the leader, if it runs.
func arrange(description string) (machines []*machine, status *core.ClusterStatus) {
	status = &core.ClusterStatus{}
	description = strings.ReplaceAll(description, "member", "installed configured running data joined")
	for i, words := range strings.Split(description, ",") {
		name := fmt.Sprint("n", i+1)
		m := &machine{
			destination: name, name: name, hasSystemd: true, config: packaged,
			reachedAt: netip.MustParseAddr(fmt.Sprint("10.0.0.", i+1)),
			addresses: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("fd00::%d/64", i+1))},
			offer:     &offer{name: "instar", processor: "amd64", ownProcessor: "amd64", version: "2"},
		}
		for word := range strings.FieldsSeq(words) {
			traits[word](m)
		}
		machines = append(machines, m)
		if m.membership == nil && !strings.Contains(words, "known") || strings.Contains(words, "removed") {
			continue
		}
		view := core.MemberView{Member: core.Member{Name: name}, Voter: m.isVoter(), Leader: i == 0, Reachable: m.isRunning}
		if m.isRunning {
			view.Member.Role, view.Replica = m.membership.Role, &core.Replica{Version: m.version, Leader: "n1"}
			status.Leader = "n1"
		}
		if strings.Contains(words, "stale") {
			view.Replica.Version = "1"
		}
		status.Members = append(status.Members, view)
	}
	return machines, status
}

func TestPlanUp(t *testing.T) {
	for _, c := range []struct{ machines, network, want string }{
		{"bare, bare", "", "main n1 [install configure check start init] n2 [install configure check start join]"},
		{"installed, installed incomplete", "", "n1 [configure check start init] n2 [install configure"},
		{"installed configured, installed configured running", "", "n1 [check start init] n2 [check start join]"},
		{"configured", "", "n1 [install check start init]"},
		{"bare, member", "", "prod n2 [] n1 [install configure check start join]"},
		{"member nopackage, member incomplete", "", "n1 [] n2 []"},
		{"member stopped, member stopped", "", "n1 [check start] n2 [check start]"},
		{"member worker, member", "", "n2 [] n1 []"},
		{"bare, installed data named", "", "other n2 [configure check start init]"},
		{"bare, bare, bare, bare, bare, bare", "", "voter 10.0.0.5:4748 worker 10.0.0.6:4748"},
		{"member, member, member, member, bare, bare", "", "voter 10.0.0.5:4748 worker 10.0.0.6:4748"},
		{
			"witness, bare, bare", "",
			"main n2 [install configure check start init] n3 [install configure check start join] n1",
		},
		{"member, member witness", "", "n1 [] n2 []"},
		{"member, member witness targets", "", "n2: it cannot be a witness, because /etc/instar/instard.hcl has targets"},
		{"bare, bare, bare, bare, bare, witness", "", "n6: it cannot be a witness, because it would be a worker"},
		{"tunnel", "fd00::/64", "voter [fd00::1]:4748"},

		{"bare", "10.9.0.0/16", "n1: it has no address in"},
		{"configured", "fd00::/64", "n1: its address 10.0.0.1:1 is not in"},
		{"tunnel", "", "give -network"},
		{"nat, nat", "", "n2: another machine has the address"},
		{"member, member foreign", "", "different clusters"},
		{"member worker, bare", "", "list a voter"},
		{"member stopped, bare", "", "n2: it cannot join while"},
		{"member stopped left", "", "n1: it has left"},
		{"member, member removed", "", "n2: it has left"},
		{"member, known", "", "instar cluster remove n2"},
		{"member, data", "", "n2: it has run alone"},
		{"data, data", "", "n2: it has run alone"},
		{"member, configured named", "", `n2: its cluster has the name "other"`},
		{"installed edited", "", `cluster { listen = "10.0.0.1:4748" }`},
		{"bare, clone", "", "both have the name n1"},
		{"nameless", "", "set-hostname"},
		{"bare, late", "", "n2: its clock differs"},
		{"openrc", "", "does not run systemd"},
		{"arm", "", "its processor is arm64"},
		{"scanner", "", "the package instar-scanner"},
		{"nomanager", "", "cannot install this format"},
		{"nopackage", "", "-package FILE"},
	} {
		machines, status := arrange(c.machines)
		network, _ := netip.ParsePrefix(c.network) // may be empty
		plan, err := (&upPlanner{status: status, network: network}).plan(machines)
		got := fmt.Sprint(err)
		if err == nil {
			steps, places := plan.Cluster, ""
			for _, n := range plan.Nodes {
				steps, places = fmt.Sprint(steps, " ", n.Node, " ", n.Steps), fmt.Sprint(places, " ", n.Role, " ", n.Address)
			}
			got = steps + places
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.machines, got, c.want)
		}
	}
}

func TestPlanUpgrade(t *testing.T) {
	for _, c := range []struct{ machines, want string }{
		{"member, member, member worker, member", "[n3 n2 n4 n1] <nil>"},
		{"member, member upgraded, member", "[n3 n1] <nil>"},
		{"member upgraded, member upgraded", "[] <nil>"},
		{"member upgraded, member upgraded stale", "[n2] <nil>"},
		{"member upgraded, member upgraded incomplete", "[n2] <nil>"},
		{"member, member worker, member upgraded stopped", "[n3 n2 n1] <nil>"},
		{"member upgraded, member stopped newer", "[n2] <nil>"},
		{"member, member newer", "would be a downgrade"},
		{"member, member arm", "n2: its processor"},
		{"member, member copied", "n2: its instar was not installed from a package"},
		{"member, installed", "n2: it is not a member"},
		{"member, member foreign", "different clusters"},
	} {
		machines, status := arrange(c.machines)
		pending, err := planUpgrade(status, machines)
		if got := fmt.Sprint(namesOf(pending), err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.machines, got, c.want)
		}
	}
	machines, status := arrange("member, member, member stopped")
	if _, err := planUpgrade(status, machines[:2]); !strings.Contains(fmt.Sprint(err), "n3 is unreachable") {
		t.Errorf("without a member that is not listed, the error is %v", err)
	}
}

func TestTargetsMustNotGetWorse(t *testing.T) {
	worstFirst := []core.Target{{Reason: "down"}, {Healthy: true, Reason: "the old version runs"}, {Healthy: true}}
	for i, now := range worstFirst {
		for j, before := range worstFirst {
			err := checkTargets(&core.Node{Targets: []core.Target{now}}, &core.Node{Targets: []core.Target{before}})
			if (err != nil) != (i < j) {
				t.Errorf("from %+v to %+v: %v", before, now, err)
			}
		}
	}
}

func TestConfigIsReadAsByInstard(t *testing.T) {
	shipped, err := os.ReadFile("../../../../../packaging/instard.hcl")
	if err != nil {
		t.Fatal(err)
	}
	written := renderConfig(&machine{name: "n1", config: packaged, hasDocker: true}, "prod", "[fd00::1]:4748")
	for text, address := range map[string]string{
		string(shipped): "", written: "[fd00::1]:4748",
		"\ufeff" + strings.ReplaceAll(written, "\n", "\r\n"): "[fd00::1]:4748",
		string(shipped) + `cluster { advertise = "n1:1" }`:   "n1:1",
	} {
		file := filepath.Join(t.TempDir(), "instard.hcl")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, err := nodeconfig.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		want := config{loaded.DataDir, loaded.Socket, loaded.Node, loaded.Cluster, address, "", loaded.Listen, true}
		if loaded.Member != nil {
			want.advertise = loaded.Member.Advertise
		}
		got, err := parseConfig([]byte(text))
		if err != nil || got != want || got.dataDir != packaged.dataDir || got.socket != packaged.socket {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestPlanUpInstallsProgramsOnlyOnRequest(t *testing.T) {
	for installs, want := range map[bool]string{false: "[] [restic] []", true: "[programs] [restic] []"} {
		machines, status := arrange("member, member")
		machines[0].lacks = []string{"restic"}

		plan, err := (&upPlanner{status: status, installsPrograms: installs}).plan(machines)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.Nodes[0].Steps, plan.Nodes[0].Lacks, plan.Nodes[1].Steps); got != want {
			t.Errorf("with the flag %t: got %s, want %s", installs, got, want)
		}
	}
}

func TestAMetricsTargetIsInUseByTheQueriesThatNameIt(t *testing.T) {
	for source, want := range map[string]bool{"eu": true, "prometheus/eu": true, "other/eu": false, "": false} {
		scaling := &core.ScalingView{Spec: core.ScaleSpec{Steps: []core.ScaleStep{{Measured: core.Measured{Source: source}}}}}
		if scalesBy(scaling, "metrics/prometheus/eu") != want || scalesBy(scaling, "compute/ec2/eu") {
			t.Errorf("the source %q: want that only the metrics target can be in use: %t", source, want)
		}
	}
}
