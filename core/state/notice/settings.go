package notice

import (
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// describeSettings describes a change of a node's settings or drivers. The first record of a node is no change.
func (w *writer) describeSettings() {
	now, ok := newObject(w, state.NodeSettings)
	if !ok || !w.meta.HasVerb(core.VerbNodeSettings) || len(now.Changes) == 0 {
		return
	}

	var changes []string
	for _, change := range now.Changes {
		changes = append(changes, change.String())
	}

	author := ""
	if now.User != "" {
		author = " by " + now.User
	}
	if now.Reason != "" {
		author += " (" + now.Reason + ")"
	}
	w.add(core.TopicNode, notable, core.Notice{Node: w.op.ID}, "the settings of node %s were changed%s: %s",
		w.op.ID, author, strings.Join(english.Shorten(changes, 8), "; "))
}
