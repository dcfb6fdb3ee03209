package agent

import (
	"cmp"
	"context"
	"errors"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// addNames gives the instance the addresses of its names. It waits until calls to them work.
func (w *worker) addNames(ctx context.Context, spec *sdk.InstanceSpec) error {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if len(revision.Spec.Names) == 0 {
		return nil
	}
	target, err := w.linkTarget()
	if err != nil {
		return err
	}
	spec.Hosts = map[string]string{}
	for name, service := range revision.Spec.Names {
		call := core.Call{Service: service, Revision: revision.Spec.Pin(service)}
		spec.Hosts[name], err = w.agent.awaitName(ctx, target, call)
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitName returns the address for a name, when the links to all ports of the called service listen.
func (a *Agent) awaitName(ctx context.Context, target string, call core.Call) (string, error) {
	view := a.view()
	svc, _ := state.Services.Get(view, call.Service)
	for _, revision := range []int{svc.Active, svc.Revision} {
		called, _ := state.Revisions.Get(view, core.RevisionID(call.Service, cmp.Or(call.Revision, revision)))
		for _, port := range called.Spec.Ports {
			if port.CalledNumber() == 0 {
				continue
			}
			_, err := a.awaitLink(ctx, target, call.Service, core.NumberLinkName(call.Link(), port.CalledNumber()))
			if err != nil {
				return "", err
			}
		}
	}
	address, err := a.cfg.Links.NameAddress(ctx, target, call.Link())
	switch {
	case errors.Is(err, links.ErrNoAnswer):
		return "", sdk.Unavailable(0, "%w", err)
	case err != nil:
		return "", sdk.Unsupported("names do not work on node %s: %w; %s", a.cfg.Node, err, sdk.InsteadOfNames)
	}
	return address.String(), nil
}
