package notice

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeAddress reports floating addresses that are declared, changed and removed.
func (w *writer) describeAddress() {
	before := oldObject[core.Address](w)
	now, exists := newObject(w, state.Addresses)
	switch {
	case exists:
		w.add(core.TopicNode, notable, core.Notice{}, "address %s is declared as %s", now.Name, now.IP)
	case before != nil:
		w.add(core.TopicNode, notable, core.Notice{}, "address %s (%s) is removed%s",
			before.Name, before.IP, withReason(w.meta.Reason))
	}
}
