package cluster

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// An upgraded node forwards a new request, and one with a new field, to a leader of an earlier release.
func TestOlderLeaderIsNamed(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, binariesOf(t, releaseOfLevel11))
	upgrade(t, tr, 2, harness.Built.Bin)
	tr.Lead(t, []string{"n1"})

	for _, command := range []string{"volume verify db", "backup restore db -volume data -plan"} {
		out, err := tr.Nodes[2].CLI(tr.Ctx, strings.Fields(command)...)
		if err == nil || !strings.Contains(out, "the leader n1 has version") || !strings.Contains(out, "instard on n1") {
			t.Errorf("instar %s: %v\n%s", command, err, out)
		}
	}
}
