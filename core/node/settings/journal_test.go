package settings

import (
	"fmt"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

func TestJournalPublishesEachChangeOnce(t *testing.T) {
	lb := core.Driver{Kind: core.DriverTraffic, Name: "lb", Target: []core.Attribute{{Name: "port"}, {Name: "token"}}}
	var j journal
	var stored core.NodeSettings
	start := func(port, token int, drivers ...core.Driver) {
		values := nodesettings.OfTarget(lb.Kind, lb.Name, fmt.Appendf(nil, `{"port":%d,"token":%d}`, port, token))
		j.add(observe(values, nil, drivers), nodesettings.Author{}, time.Time{})
	}
	publishes := func(what, want string) {
		got := ""
		for next, verb := j.after(stored); verb != ""; next, verb = j.after(stored) {
			stored, got = next, got+fmt.Sprint(next.Number, next.Changes)
			j.confirm(next)
		}
		if got != want {
			t.Errorf("%s publishes %q, want %q", what, got, want)
		}
	}

	start(80, 1, lb)
	publishes("the first start", "1 []")
	snapshot := stored

	start(80, 1)
	publishes("a restart with a slow driver", "")

	start(81, 1, lb)
	start(81, 2, lb)
	publishes("the end of a partition", "2 [port = 81 (was 80)]3 [token has another masked value]")

	stored = snapshot
	publishes("a restore", "2 [port = 81 (was 80)]")

	j = journal{}
	start(82, 2, lb)
	publishes("a new machine", "3 [port = 82 (was 81)]")
}
