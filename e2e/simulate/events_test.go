package simulate

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func eventsOf(story string) (events []core.Notice) {
	for message := range strings.SplitSeq(story, "; ") {
		events = append(events, core.Notice{Service: web, Topic: core.TopicRollout, Message: message})
	}
	return events
}

func TestJudgeOfEvents(t *testing.T) {
	t.Parallel()
	running := map[string]revision{"a": {web, 2}}
	for story, check := range map[string]string{
		"revision 2 serves":                                   "",
		"revision 1 serves":                                   "events",
		"revision 2 serves, revision 1 stays warm":            "events",
		"revision 1 stays warm; revision 1 is retired":        "",
		"revision 1 serves; web/2 has begun":                  "",
		"web/1 is superseded by a newer one":                  "events",
		"web/1 is superseded by a newer one; web/2 has begun": "",
	} {
		wantCheck(t, story, new(eventReader).read(eventsOf(story), running), check)
	}

	for story, want := range map[string]int{
		"revision 2 serves, revision 1 stays warm; web/3 has failed":   2,
		"revision 2 has the traffic; revision 1 has the traffic again": 1,
		"revision 2 serves; service web is gone":                       0,
	} {
		if got := lastWithTraffic(eventsOf(story), web).number; got != want {
			t.Errorf("%s: revision %d, want %d", story, got, want)
		}
	}
}
