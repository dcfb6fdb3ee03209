package agent

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// joinProject waits until the bridge of the instance's project is isolated, its DNS server answers, and the links to
// projects admit it.
func (w *worker) joinProject(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if revision.Spec.Project == "" && len(revision.Spec.Calls) == 0 {
		return nil
	}

	at, err := w.agent.nodeAddress(targetKey{inst.Driver, inst.Target})
	if err != nil || at == "" || at == sdk.NoNodeAddress {
		return err
	}

	spec.DNS, err = w.agent.cfg.Links.Admit(ctx, at, &inst)
	if err != nil {
		return sdk.Unavailable(0, "the network of a project on node %s: %w", w.agent.cfg.Node, err)
	}
	return nil
}

// leaveProject leads the calls to direct ports, and to those without a link, away from the instance. They have no drain
// that would do it.
func (w *worker) leaveProject(ctx context.Context) {
	if w.currentStatus().IP == "" && !w.declaredSpec().HasDirectPort() {
		return
	}

	if err := w.agent.cfg.Links.UpdateSiblings(ctx); err != nil {
		w.log.Warn("calls to undeclared ports may still go to the instance", "error", err)
	}
}

// recoverIP reports the address of an instance in a project or with a direct port, if a recovery has adopted it
// without one.
func (w *worker) recoverIP(ctx context.Context, spec *core.Spec) {
	if spec.Project == "" && !spec.HasDirectPort() || w.currentStatus().IP != "" {
		return
	}

	if seen, err := w.findExisting(ctx); err == nil && seen.IP != "" {
		w.advance(0, func(s *core.InstanceStatus) { s.IP = seen.IP })
	}
}

func (w *worker) currentStatus() core.InstanceStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// withoutIsolation adds to the targets with bridges that this node cannot isolate projects, if that is so.
func withoutIsolation(targets []core.Target) []core.Target {
	err := links.CanWriteTable()
	for i := range targets {
		if t := &targets[i]; err != nil && t.NodeAddress != "" && t.Unsupported.Projects == "" {
			t.Unsupported.Projects = err.Error()
		}
	}
	return targets
}
