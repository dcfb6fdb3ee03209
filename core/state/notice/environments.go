package notice

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeEnvironment reports new environments, rollouts of several services that switch together, and removed
// environments.
func (w *writer) describeEnvironment() {
	before := oldObject[core.Environment](w)
	now, ok := newObject(w, state.Environments)
	switch {
	case !ok && before != nil:
		w.add(core.TopicService, notable, core.Notice{}, "environment %s is removed%s",
			before.Name, withReason(w.meta.Reason))
	case !ok:
	case before == nil && !now.Until.IsZero():
		w.add(core.TopicService, notable, core.Notice{}, "environment %s is a copy of %s until %s",
			now.Name, now.CopyOf, now.Until.UTC().Format(time.DateTime+" MST"))
	case before == nil:
		w.add(core.TopicService, notable, core.Notice{}, "services %s switch together from now on, as environment %s",
			strings.Join(now.Services, ", "), now.Name)
	case now.Rollouts > before.Rollouts:
		w.add(core.TopicRollout, notable, core.Notice{},
			"rollout %d of environment %s has begun: its services will switch together", now.Rollouts, now.Name)
	}
}
