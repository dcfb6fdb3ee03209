package ui

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
)

func TestSlowPlanIsExplained(t *testing.T) {
	set := core.Set{Services: make([]core.Declared, 2)}
	set.Services[0].Spec.Artifact.Source = "/srv/wiki"
	for took, want := range map[time.Duration]string{time.Second: "", time.Minute: "reading /srv/wiki …\n"} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			stop := (&UI{Err: &out, IsTerminal: true}).ExplainDelay(&set)
			<-time.After(took)
			stop()
			<-time.After(time.Minute)
			if out.String() != want {
				t.Errorf("after %s: %q, want %q", took, &out, want)
			}
		})
	}
}
