package notice

import (
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeSecret describes new values of a secret, changes of the services that may use it, and its deletion.
func (w *writer) describeSecret() {
	now, ok := newObject(w, state.Secrets)
	if !ok {
		return
	}
	before := core.Secret{}
	if b := oldObject[core.Secret](w); b != nil {
		before = *b
	}
	switch {
	case !now.Removed.IsZero():
		w.add(core.TopicSecret, notable, core.Notice{}, "secret %s is destroyed with all its values", now.Name)
		return
	case now.Values > before.Values:
		w.add(core.TopicSecret, notable, core.Notice{}, "secret %s has a new value, number %d", now.Name, now.Value)
	}
	if had, has := strings.Join(before.Services, ", "), strings.Join(now.Services, ", "); had != has {
		w.add(core.TopicSecret, notable, core.Notice{}, "secret %s is for %s", now.Name, has)
	}
}
