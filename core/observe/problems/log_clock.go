package problems

import (
	"time"

	"github.com/instarhq/instar/core"
)

// logClockRisk returns a risk while the newest record is dated in the future.
func (f *Finder) logClockRisk() []core.Risk {
	if f.LogTime == nil || !core.IsFuture(f.LogTime(), f.Now()) {
		return nil
	}

	return []core.Risk{about("audit log", risk(core.ProblemClock, core.SeverityWarning,
		core.Hintf("if the clock is behind, set it and restart instard. Otherwise this ends at that date: "+
			"reports of these days reach until then. Look for wrong dates of expiry in %s", core.Command("token list")),
		"the audit log has reached %s, which is in the future: a clock was ahead, or is behind now",
		f.LogTime().Format(time.DateTime+" MST")))}
}
