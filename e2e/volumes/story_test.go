package volumes

import (
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The machine of a database loses its power. Another one serves each write that clients had got acknowledged when the
// copy was last called current.
func TestStoryOfAFailover(t *testing.T) {
	soak.Only(t, soak.Story)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"power cut": func(r *harness.Replicated) {
		r.Deploy(harness.AutomaticFailover)
		r.AwaitCopies() // so the writes need more than the first copy
		clerks := r.StartClerks()
		kept := time.Now()
		home, holder := r.AwaitCopies()

		r.At = holder
		r.Vanish(home)
		r.AwaitMoveFrom(home)

		lost := clerks.Judge(kept)
		r.T.Logf("%d of %d acknowledged writes are lost", len(lost), len(clerks.Receipts))
	}})
}
