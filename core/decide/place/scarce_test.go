package place

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestWhatIsScarce(t *testing.T) {
	t.Parallel()
	target := func(node string, cpu, memory int64) Target {
		return Target{
			Key: Key{Node: node, Driver: "process", Name: "local"}, Healthy: true,
			Capacity: core.Resources{CPU: cpu, Memory: memory},
		}
	}
	draining, sick := target("n4", 9000, 0), target("n5", 9000, 0)
	draining.Closed, sick.Healthy, sick.Reason = "draining", false, "driver exited"
	request := Request{
		Service: "web", Revision: 1, Count: 1, Driver: "process", Resources: core.Resources{CPU: 1000, Memory: 1 << 30},
	}
	for _, c := range []struct {
		targets []Target
		want    string
	}{
		{[]Target{target("n3", 500, 0), target("n2", 900, 0), target("n1", 0, 1<<20)}, "cpu on n2, n3; memory on n1"},
		{[]Target{target("n2", 500, 0), draining, sick}, "a healthy target on n5; cpu on n2; of 3 nodes 1 is draining"},
		{nil, noDriver},
		{
			[]Target{
				target("n1", 1, 0), target("n2", 1, 0), target("n3", 1, 0), target("n4", 1, 0), target("n5", 1, 0),
				target("n6", 1, 0), target("n7", 1, 0),
			},
			"cpu on n1, n2, n3, n4, n5, and 2 more",
		},
	} {
		if got := NewLedger().Scarce(request, c.targets); got != c.want {
			t.Errorf("%q, should be %q", got, c.want)
		}
	}
}
