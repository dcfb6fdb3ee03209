package admission

import (
	"fmt"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
	"github.com/instarhq/instar/core/state"
)

func TestCopiesOnASingleNode(t *testing.T) {
	manual := core.VolumeSpec{Name: "data", Path: "data", Copies: 2}
	auto, inMemory := manual, manual
	auto.Failover, inMemory.SnapshotBy = core.FailoverAuto, core.SnapshotByRestart
	o := shoptest.Served(t)
	o.ServeSpec(t, "guarded", "n1", withVolumes(auto))
	for _, c := range []struct {
		service   string
		volume    core.VolumeSpec
		isRefused bool
		want      string
	}{
		{"db", auto, true, "needs 3 voters, and the cluster has 1"},
		{"db", manual, false, "copies = 2 needs as many members"},
		{"db", inMemory, false, "as after a power cut"},
		{"guarded", auto, false, "does not outlast the control plane"}, // a cluster that has shrunk can still deploy it
	} {
		p := Proposal{Kind: KindApply, Services: []Proposed{proposeSpec(c.service, withVolumes(c.volume))}}
		o.Write(t, func(tx *state.Tx) {
			err := checkFailover(tx, &p)
			if (err != nil) != c.isRefused || !strings.Contains(fmt.Sprint(err, p.warnings), c.want) {
				t.Errorf("got %v and the warnings %v, want %q", err, p.warnings, c.want)
			}
		})
	}
}
