package backups

import (
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// The new machine has the target of the package, and the lost one allowed a user there.
func TestSiteGetsTheAllowancesOfItsTargets(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	s := newBoundSite(t)
	s.ApplyDeclarations(s.service("db", "pg", false, ""))
	s.backUp()

	s.replaceMachine("rm -r pg", "n1", s.disk)
	s.words(`sed -i 's/{ allowed_users.*/{}/' ` + s.config)
	s.Restart()
	out := s.Must(append(s.guideCommands()[0], "-with-targets", "-config", s.config, "-data-dir", s.Node.DataDir())...)
	s.MustContain(out, `this node lacks allowed_users = ["daemon"] in the target compute/process/local`)
	s.want("cat pg/db", "saved saved")
}
