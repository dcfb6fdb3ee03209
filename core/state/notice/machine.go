package notice

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// describeMachine describes that a node's machine needs a restart, or does not need one any more.
func (w *writer) describeMachine() {
	now, ok := newObject(w, state.Machines)
	if !ok {
		return
	}
	before := oldObject[core.Machine](w)
	if before == nil {
		before = &core.Machine{}
	}
	about := core.Notice{Node: now.Node}
	switch {
	case len(now.Restart) > 0 && !slices.Equal(now.Restart, before.Restart):
		w.add(core.TopicPatching, notable, about, "the machine of node %s needs a restart: %s",
			now.Node, strings.Join(now.Restart, "; "))
	case len(now.Restart) == 0 && len(before.Restart) > 0:
		w.add(core.TopicPatching, notable, about, "the machine of node %s needs no restart any more: kernel %s runs",
			now.Node, now.Kernel)
	}
	if now.Broken != "" && now.Broken != before.Broken {
		w.add(core.TopicPatching, warning, about, "node %s: %s", now.Node, now.Broken)
	}
}

// describePatchNode describes the progress of a node while the packages of its machine are updated.
func (w *writer) describePatchNode(n *core.PatchNode) {
	about := core.Notice{Node: n.Node}
	switch n.State {
	case core.StepDraining:
		w.add(core.TopicPatching, notable, about, "node %s is being drained, to bring its machine up to date", n.Node)
	case core.StepUpdating:
		w.add(core.TopicPatching, notable, about,
			"node %s is empty, and runs the command that brings its machine up to date", n.Node)
	case core.StepPatched:
		left := ""
		if len(n.Left) > 0 {
			left = "; left: " + strings.Join(n.Left, ", ")
		}
		w.add(core.TopicPatching, notable, about, "the machine of node %s was brought up to date%s", n.Node, left)
	case core.StepFailed:
		w.add(core.TopicPatching, warning, about, "the machine of node %s was not brought up to date: %s", n.Node, n.Note)
	}
}
