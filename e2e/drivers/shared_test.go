package drivers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

func TestSharedStoryStandIn(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b, _ := startStandIn(t)
	b.playStory(t)
}

func TestSharedStoryMoto(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	startMoto(t).playStory(t)
}

func TestSharedStoryOpenTofu(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	startOpenTofu(t, true).playStory(t)
}

func TestSharedStoryKubelet(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	startKubelet(t).playStory(t)
}

// playStory takes three nodes through a release, the loss of the lease's holder, a trial restore and the real one.
// After each event, the backend's own list equals instar's.
func (b *sharedBackend) playStory(t *testing.T) {
	repository, password := harness.ResticPlace(t)
	s := b.startTrio(t)
	b.watchSingle(t)

	s.ApplyDeclarations(b.service("steady", "v-one") + b.service("web", "v-one") + b.service("job", "v-one"))
	s.release("v-two")
	s.agrees("a release", 3, 0)
	s.Must("service", "scale", "steady", "2")
	saved := s.agrees("scaling", 4, 0)

	// A shared balancer forwards without the holder of its lease. A proxy is only on the last node.
	_, findings := s.Instar("cluster", "check")
	if strings.Contains(b.route, "driver") && strings.Contains(findings, "no other node carries") {
		t.Errorf("cluster check:\n%s", findings)
	}

	first := s.holder()
	s.Must("node", "drain", first)
	second := s.holder(first)
	s.agrees("the drain of the holder", 4, 0)
	s.Must("node", "drain", "-undo", first)

	harness.FailOn(t, s.members.Node(second).Kill())
	s.holder(second)
	s.agrees("the death of the holder", 4, 0)
	s.wantRunning("two moves of the lease", saved)
	harness.FailOn(t, s.members.Node(second).Start(t.Context()))

	s.Must("backup", "init", repository, "-password-file", password)
	s.Must("backup", "create")
	s.release("v-three")
	live := s.agrees("a release after the backup", 4, 0)

	trial := b.startMachine(t, "trial", b.targets)
	trial.restore(repository, password)
	steady, err := trial.Node.API.Service(t.Context(), "steady", 0)
	if err != nil || steady.Healthy != 0 {
		t.Errorf("%d instances at a paused target count as healthy: %v", steady.Healthy, err)
	}
	t.Log(trial.Must("status"))
	trial.Must("service", "delete", "-yes", "steady")
	for _, id := range live {
		trial.AwaitOutput(id, "instance", "list")
	}
	trial.AwaitOutput("instar target resume", "status")
	trial.Refuses("is paused", "recovery", "approve", "-yes", "-destroy-unknown")
	b.tearDown(t, trial.Node, "-shared")
	s.wantRunning("a trial", live)
	s.awaitVersion("v-three")
	s.release("v-four")
	live = s.agrees("a release after the trial", 4, 0)

	for _, n := range s.members.Nodes {
		harness.FailOn(t, n.Kill())
	}
	for _, n := range s.members.Nodes {
		b.tearDown(t, n)
	}
	s = b.startMachine(t, "n1", b.targets)
	s.restore(repository, password)
	s.wantRunning("the restore", live)

	t.Log(s.Must("target", "resume", "-yes", "-wait"))
	s.agrees("the resume", 4, 1)
	s.awaitVersion("v-two")
	s.Must("recovery", "approve", "-yes", "-destroy-unknown")
	end := s.agrees("the end of the unknown instance", 4, 0)
	for _, id := range saved {
		if strings.HasPrefix(id, "steady-") && !slices.Contains(end, id) {
			t.Errorf("%s was not adopted", id)
		}
	}

	b.tearDown(t, s.Node)
	s.Await("the teardown of a resumed cluster ends its instances", func() bool { return len(s.running()) == 0 })
}

// TestSharedRegions gives one name to two regions.
func TestSharedRegions(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b, _ := startStandIn(t)
	s := b.startTrio(t)
	s.ApplyDeclarations(b.service("job", "v-one"))
	before := s.agrees("the apply", 1, 0)

	s.reconfigure(s.members.Node("n2"), "eu-central-1", "us-east-1")
	s.AwaitOutput("n2 cannot manage", "status")
	s.AwaitOutput("us-east-1", "cluster", "check")
	s.reconfigure(s.members.Node("n1"), "eu-central-1", "us-east-1")
	s.holder("n1", "n2")
	s.wantRunning("the move of the lease", before)

	s.Refuses("is healthy", "target", "give-up", "-yes", b.id)
	s.Must("target", "accept", "-yes", b.id, "-node", "n2")
	s.holder("n3")
}

// TestSharedLocalStates drains the only node that has the states of OpenTofu.
func TestSharedLocalStates(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := startOpenTofu(t, false)
	s := b.startTrio(t)
	b.watchSingle(t)
	s.ApplyDeclarations(b.service("job", "v-one"))
	s.AwaitOutput("cannot manage", "status")
	s.AwaitOutput("no other node can manage", "cluster", "check")

	holder := s.holder()
	s.Must("node", "drain", holder)
	s.Must("service", "delete", "-yes", "job")
	s.agrees("the deletion", 0, 0)
	if now := s.holder(); now != holder {
		t.Errorf("the lease has moved from %s to %s", holder, now)
	}
}

// TestSharedUnlisted restores a running cluster while the API of its cloud is down, and then a machine that lacks the
// target.
func TestSharedUnlisted(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b, endpoint := startStandIn(t)
	control := func(command string) {
		resp, err := b.client().Post(endpoint+"/control/"+command, "", nil)
		harness.FailOn(t, err)
		harness.FailOn(t, resp.Body.Close())
	}
	s := b.startTrio(t)
	s.ApplyDeclarations(b.service("job", "v-one"))
	before, file := s.agrees("the apply", 1, 0), filepath.Join(s.Dir, "snapshot")
	s.Must("snapshot", "save", file)
	restoreOnLeader := func() {
		at, err := s.members.Leader(t.Context())
		harness.FailOn(t, err)
		s.Node = s.members.Nodes[at]
		s.Must("snapshot", "restore", "-yes", file)
	}

	restoreOnLeader()
	s.ApproveWhenReported("-wait")
	s.holder()

	control("stop")
	restoreOnLeader()
	s.Must("recovery", "approve", "-yes", "-missing")
	s.AwaitOutput("is paused", "target", "list")
	control("start")
	s.AwaitOutput("adopt", "recovery", "show")
	s.AwaitOutput("the recovery has ended", "target", "resume", "-yes", "-wait")
	s.agrees("the resume", 1, 0)
	s.wantRunning("two restores", before)

	repository, password := harness.ResticPlace(t)
	s.Must("backup", "init", repository, "-password-file", password)
	s.Must("backup", "create")
	other := b.startMachine(t, "other", "compute \"process\" \"local\" {}\n")
	other.restore(repository, password)
	other.Refuses("no node has it", "target", "resume", "-yes")
	other.Must("target", "give-up", "-yes", b.id)
	other.Must("service", "delete", "-yes", "-wait", "job")
	s.wantRunning("the other machine has given it up", before)
}

// TestUncontrolledProxy releases while a proxy forwards, but refuses its new configuration.
func TestUncontrolledProxy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	b := newSharedBackend(t, "process")
	b.workload = fmt.Sprintf(`artifact { source = %q }
  compute "process" { command = ["./shop", "-listen", "127.0.0.1:${port.http}"] }`, harness.Built.Shop)
	b.workload += strings.Replace(sharedHealth, "number = 8001", "", 1)
	s := b.startMachine(t, "n1", "compute \"process\" \"local\" {}\n")
	s.ApplyDeclarations(b.service("web", "v-one"))

	const mistake = "traffic \"proxy\" \"local\" { trusted_proxies = [\"10.0.0.9/33\"] }\n"
	s.reconfigure(s.Node, localProxy, mistake)
	out, err := b.command(s.Node.Binary("instard"), "validate", "-config", s.Node.DataDir()+".hcl").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is not a network") {
		t.Errorf("instard validate: %v\n%s", err, out)
	}

	// The timeouts are several drain deadlines long.
	const giveUp = "instar target give-up traffic/proxy/local -node n1"
	s.WantExit(3, "not done", "service", "restart", "web", "-wait", "-timeout", "6s")
	s.awaitVersion("v-one")
	file := filepath.Join(s.Dir, "next.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(b.service("web", "v-two")), 0o600))
	s.WantExit(3, giveUp, "apply", "-yes", "-timeout", "10s", file)
	s.awaitVersion("v-one")

	s.Must(append(strings.Fields(giveUp)[1:], "-yes")...)
	s.AwaitOutput("2 succeeded", "status")
	s.reconfigure(s.Node, mistake, localProxy)
	s.awaitVersion("v-two")
	if out := s.Must("target", "list"); strings.Contains(out, "given up") {
		t.Errorf("the repaired target is still given up:\n%s", out)
	}

	// A teardown ends what a refused block has left, and passes over one that has never worked.
	s.reconfigure(s.Node, localProxy, mistake+strings.Replace(mistake, "local", "never", 1))
	b.tearDown(t, s.Node)
	if _, err := b.client().Get("http://" + b.address()); err == nil {
		t.Error("the proxy answers after the teardown")
	}
}
