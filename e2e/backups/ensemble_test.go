package backups

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func plainService(name string) string {
	return fmt.Sprintf(`service %q {
  compute "process" { command = ["sleep", "3600"] }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
}`, name)
}

func TestOperatorsNameTheEnsemble(t *testing.T) {
	soak.Only(t)
	s := newEnsembleSite(t)
	s.says("apply -yes " + harness.DeclarationFile(t, plainService("store-4"), plainService("queue-2")))

	s.step("reads", func(s *ensembleSite) {
		for _, line := range []string{
			"wait store", "status store", "status store -o json", "logs store", "logs store -grep start",
			"instance list store", "rollout list store", "events -service store -since 1h",
		} {
			if out := s.says(line, storeMembers...); strings.Contains(out, "store-4") {
				s.Error("wrong output: store-4 is no member")
			}
		}
		s.says("status", "ensemble store 3 of 3 ready primary store-1")
		s.says("service history store", "1 active")
		s.says("export store", "ensemble {")
	})

	s.step("the rest names the members", func(s *ensembleSite) {
		for _, line := range []string{
			"exec store -- true", "run store -- true", "task run store vacuum", "rollout show store", "rollout abort store",
			"rollout pause store/1", "revision show store", "service retire store", "service maintenance store on",
			"service rebalance store", "scale explain store", "volume show store/data", "volume remove -yes store/data",
			"volume move -yes store -to n1", "volume failover -yes store", "volume verify store", "drift -service store",
			"vulnerabilities -service store", "sbom show store",
			"task pause store vacuum", "policy violations -service store",
		} {
			s.refuses(line, "store-1, store-2 and store-3")
		}
	})

	s.step("problems", func(s *ensembleSite) {
		catchUp, elect := s.mark("store-2.lags"), s.mark("no-primary")
		s.awaitProblem("store-2 is not")
		s.awaitProblem("has no primary")
		s.refuses("status store -check", "2 of 3 members ready", "has no primary")
		s.refuses("cluster check", "would lose store-1, and have no majority", "would lose store-2, and go on")
		s.expect(3, "wait store -timeout 2s")
		catchUp()
		elect()
		s.says("wait store -timeout 1m")
	})

	s.step("a token releases and rolls back", func(s *ensembleSite) {
		ci := s.as("ci -service store -limit-reads")
		ci.says("apply -yes -timeout 2m " + s.file("store", "2"))
		s.wantLines(3, " v2 ")
		ci.says("rollback store -timeout 2m")
		ci.says("rollback store", "nothing to change", "instar rollback store -to N")
		s.wantLines(3, " v1 ")
		ci.says("service restart store -wait -timeout 2m")
		s.wantLines(6, " v1 ")
		ci.says("rollback store -to 2 -timeout 2m")
		s.wantLines(6, " v2 ")

		ci.says("logs store -ended", storeMembers...)
		ci.says("status store-2")
		ci.denies("status store-4", "may read only")
		ci.denies("rollback store-4", "may change only")
		ci.denies("apply -yes "+harness.DeclarationFile(s.T, plainService("store-5")), "may change only")
		s.as("one -service store-1").denies("service restart store", "may change only")
	})

	s.step("a token gains nothing by an ensemble", func(s *ensembleSite) {
		team, apply := s.as("team -service queue"), "apply -yes -timeout 2m "+s.file("queue", "1")
		team.denies(apply, "a service has that name")
		s.says("service delete -yes -wait queue-2")
		team.denies(apply, "the volume queue-2/data")
		s.says("volume remove -yes queue-2/data")
		s.says("secret set key -service queue-3")
		team.denies(apply, "the secret key")
		s.says("secret remove -yes key")
		s.wantLines(0, "queue")

		team.says(apply)
		team.says("service delete -yes -wait queue")
		s.wantLines(3, "stop queue")
	})

	s.step("policies", func(s *ensembleSite) {
		s.says("policy apply -yes " + harness.DeclarationFile(s.T, `policy "frozen" {
  level   = "deny"
  applies = "service.name == 'store'"
  require = "service.revision > 0"
}`))
		s.refuses("apply -yes "+s.file("store", "3"), "frozen")
		s.says("policy except frozen store -for 1h -reason test")
		s.expect(2, "plan "+s.file("store", "3"))
	})

	s.step("stop and start", func(s *ensembleSite) {
		s.says("service scale store 0 -wait -timeout 1m")
		s.wantLines(3, "stop store")
		s.refuses("service scale store 3", "is fixed")
		s.says("service scale store 1 -wait -timeout 1m")
		s.wantLines(3, "start store")
	})
}

var volumeSnapshotName = regexp.MustCompile(`\d{8}t\d{6}z`)

func TestEnsembleIsRestoredAsAWhole(t *testing.T) {
	soak.Only(t)
	repository, password := harness.ResticPlace(t)
	s := newEnsembleSite(t)
	s.writeRows("saved")
	s.says("backup init " + repository + " -password-file " + password)
	s.says("backup create")
	snapshot := volumeSnapshotName.FindString(s.says("volume snapshot store", storeMembers...))
	s.says("cluster check", "would lose store-1, and go on with 2 of 3 members")

	s.step("never one member", func(s *ensembleSite) {
		s.refuses("backup restore -yes store-1", "`instar backup restore store`")
		s.refuses("backup restore -yes store-1 -as store-2", "would undo")
		s.refuses("volume restore -yes store-1/data "+snapshot, "`instar volume restore store "+snapshot+"`")
		s.refuses("rollback store -restore-data", "would undo")
		s.refuses("volume restore -yes store missing", "0 of the 3 members")
		s.wantLines(0, "")
	})

	undo := ""
	s.step("a backup", func(s *ensembleSite) {
		s.writeRows("newer")
		_, rest, _ := strings.Cut(s.says("backup restore -yes -timeout 2m store"), "undo that: instar volume restore store ")
		undo = volumeSnapshotName.FindString(rest)
		s.wantRestored(3, "saved")
	})
	s.step("its undo", func(s *ensembleSite) {
		s.says("status", "`instar volume restore store "+undo+"`")
		s.says("volume restore -yes -timeout 2m store " + undo)
		s.wantRestored(3, "newer")
	})

	s.step("without its client and its leader", func(s *ensembleSite) {
		leader, err := s.Leader(s.ctx)
		harness.FailOn(s.T, err)
		restore := s.command("backup restore -yes store")
		harness.FailOn(s.T, restore.Start())
		waittest.Until(s.T, "a member stops", func() bool { return len(s.journal("stop")) > 0 })
		harness.FailOn(s.T, restore.Process.Kill())
		_ = restore.Wait()
		harness.FailOn(s.T, s.Nodes[leader].Kill())
		harness.FailOn(s.T, s.Nodes[leader].Start(s.ctx))

		waittest.Until(s.T, "all have started", func() bool { return len(s.journal("start")) >= 3 })
		s.says("wait store -timeout 1m")
		s.wantRestored(3, "saved")
	})

	s.step("a member that cannot switch does not start with its former data", func(s *ensembleSite) {
		s.writeRows("newer")
		_, dir := s.home("store-2")
		harness.Execute(s.T, "chattr", "+a", dir)
		s.refuses("backup restore -yes -timeout 2m store", "store-2")
		harness.Execute(s.T, "chattr", "-a", dir)
		waittest.Until(s.T, "two have started", func() bool { return len(s.journal("start")) >= 2 })
		s.wantLines(0, "start store-2")
		s.wantLines(0, "rows=newer")
		s.says("status store", "instar backup restore store")
	})
	s.step("the restore again", func(s *ensembleSite) {
		s.says("backup restore -yes -timeout 2m store")
		s.says("wait store -timeout 1m")
		s.wantLines(3, "rows=saved\n")
	})

	s.step("a member without that data starts empty, and last", func(s *ensembleSite) {
		s.writeRows("newer")
		s.says("volume snapshot remove -yes store-3 " + snapshot)
		catchUp := s.mark("store-2.lags")
		s.expect(3, "volume restore -yes -timeout 15s store "+snapshot, "no such data of store-3")
		waittest.Until(s.T, "two have started", func() bool { return len(s.journal("start")) >= 2 })
		s.awaitProblem("members with newer data are ready")
		s.wantLines(0, "start store-3")

		catchUp()
		s.says("wait store -timeout 1m")
		s.wantRestored(2, "saved")
		s.wantLines(1, "store-3 v1 rows=\n")
	})

	s.step("a lost disk", func(s *ensembleSite) {
		_, dir := s.home("store-2")
		harness.FailOn(s.T, os.RemoveAll(dir))
		s.says("service restart store-2")
		s.awaitProblem("instar volume remove store-2/data")
		s.wantLines(0, "start")

		commands := []string{"service scale store-2 0 -wait", "volume remove store-2/data", "service scale store-2 1"}
		s.says("status store", commands...)
		for _, line := range commands {
			s.says(line + " -yes")
		}
		s.says("wait store -timeout 1m")
		s.wantLines(1, "store-2 v1 rows=\n")
	})

	s.step("a dead machine", loseMemberForGood)
	s.step("a backup without the dead machine", func(s *ensembleSite) {
		s.at = 3
		s.writeRows("newer")
		s.says("backup restore -yes -timeout 2m store", "no such data of store-3")
		s.wantRestored(2, "last")
	})
}

func loseMemberForGood(s *ensembleSite) {
	s.writeRows("last")
	dead, _ := s.home("store-3")
	s.at = (dead + 1) % 3
	token, err := s.Nodes[s.at].API.CreateJoinToken(s.ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleVoter})
	harness.FailOn(s.T, err)
	spare, err := s.Add(s.ctx)
	harness.FailOn(s.T, err)
	harness.FailOn(s.T, spare.Join(s.ctx, token.Text))
	harness.FailOn(s.T, s.Hosts.Vanish(s.ctx, dead+1))

	remove, empty := "cluster remove "+s.Names[dead]+" -wait", "volume remove store-3/data"
	s.awaitProblem(empty)
	s.says("status store", remove, empty)
	s.refuses("backup restore -yes store", remove)
	s.refuses("backup create", "lacks")
	s.refuses("backup restore -yes store", "needs the member store-3", remove)
	s.says(remove + " -yes")
	s.awaitProblem("not in the cluster any more")
	s.says("status store", empty)
	s.wantLines(0, "start")

	s.says(empty + " -yes")
	s.says("wait store -timeout 1m")
	s.wantLines(1, "store-3 v1 rows=\n")
	if home, _ := s.home("store-3"); home != 3 {
		s.Errorf("wrong node: store-3 is on %s, want the spare", s.Names[home])
	}
}
