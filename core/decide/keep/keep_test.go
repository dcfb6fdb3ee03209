package keep

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestDecide(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	copyAt := func(second int64) Data {
		return Data{Node: "n2", Number: 1, Copy: &Copy{Taken: at(second), Generation: 1, Identity: "first"}}
	}
	after := func(copies int, past ...core.VolumeHandover) Volume {
		return Volume{Number: 1 + len(past), Handovers: past, Copies: copies}
	}
	has := func(identity string, copies ...time.Time) Seen { return Seen{Present, identity, copies} }

	former, chosen, foreign := Data{Node: "n1", Number: 1}, copyAt(11), copyAt(5)
	chosen.Copy.Move, foreign.Copy.Generation = "f", 2
	move := core.VolumeHandover{Number: 1, From: "n1", Move: "m", Generation: 1, Taken: at(10), Compared: true}
	hasty := move
	hasty.Compared = false
	failover := core.VolumeHandover{Number: 1, From: "n1", Move: "f", Generation: 1, Taken: at(10), Failover: true}
	back := core.VolumeHandover{Number: 2, From: "n3", Move: "f", Generation: 1, Taken: at(5), Failover: true}
	olderMove, removed := after(2, move), after(2, move)
	olderMove.Removed, removed.Removed = 1, 2

	for name, test := range map[string]struct {
		data   Data
		volume Volume
		seen   Seen
		want   Action
	}{
		"a surplus copy":                     {copyAt(5), after(2), has("first", at(6)), Delete},
		"newer than the other copy":          {copyAt(5), after(2), has("first", at(4)), Keep},
		"no copies are declared":             {copyAt(5), after(1), has("first"), Delete},
		"the source is silent":               {copyAt(5), after(1), Seen{}, Keep},
		"the source is lost":                 {copyAt(5), after(1), Seen{Presence: Lost}, SetAside},
		"the source has a new directory":     {copyAt(5), after(1), has("second"), SetAside},
		"a copy of the last release":         {Data{Number: 1, Copy: &Copy{}}, after(1), has("first"), Delete},
		"restored on another node":           {copyAt(5), Volume{Number: 2}, Seen{}, SetAside},
		"the store lacks the volume":         {copyAt(5), Volume{}, Seen{}, SetAside},
		"a number of another generation":     {foreign, after(1, move), has("m"), SetAside},
		"removed":                            {former, removed, Seen{Presence: Lost}, Delete},
		"removed and created again":          {copyAt(5), Volume{Number: 2, Removed: 1}, Seen{}, Delete},
		"moved":                              {former, after(1, move), has("m"), Delete},
		"moved without a comparison":         {former, after(1, hasty), has("m"), SetAside},
		"a copy beside such a move":          {copyAt(5), after(1, hasty), has("m"), Delete},
		"moved, and not copied yet":          {former, after(2, move), has("m", at(9)), Keep},
		"moved, and copied":                  {former, after(2, move), has("m", at(11)), Delete},
		"moved by an older leader":           {former, olderMove, has("m"), Keep},
		"moved, and lost":                    {former, after(1, move), Seen{Presence: Lost}, SetAside},
		"moved, lost and restored":           {former, after(1, move), has("second"), SetAside},
		"moved from another node":            {Data{Node: "n4", Number: 1}, after(1, move), has("m"), SetAside},
		"moved, and back to an earlier copy": {former, after(1, move, back), has("f"), SetAside},
		"left by a failover":                 {former, after(1, failover), has("f"), SetAside},
		"older than the chosen copy":         {copyAt(9), after(1, failover), has("f"), Delete},
		"newer than the chosen copy":         {copyAt(11), after(1, failover), has("f"), SetAside},
		"the chosen copy":                    {chosen, after(1, failover), has("f"), Delete},
	} {
		got := Decide(test.data, test.volume, test.seen)
		if got.Action != test.want || (got.Reason != "") != (test.want == SetAside) {
			t.Errorf("%s: got %+v, want action %d", name, got, test.want)
		}
	}
}
