package admission

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/shoptest"
)

// If the driver does not support volumes any more, a service can still be scaled to zero.
func TestScaleToNoneNeedsNoVolumes(t *testing.T) {
	spec := &core.Spec{Compute: core.Compute{Driver: "process"}, Volumes: []core.VolumeSpec{{Name: "data", Path: "data"}}}
	o := shoptest.Served(t)
	for count, refused := range map[int]bool{0: false, 1: true} {
		p := &Proposal{
			Kind: KindScale, Services: []Proposed{{Name: "shop", Action: core.ActionScale, Count: count, Spec: spec}},
		}
		if err := checkVolumes(o.State.View(), p); (err != nil) != refused {
			t.Errorf("a count of %d: %v", count, err)
		}
	}
}
