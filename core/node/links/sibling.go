package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// sibling is the instance on this node that gets the calls from its project to the ports that have no link.
type sibling struct {
	Bridge string     `json:"bridge"`
	IP     netip.Addr `json:"ip"`
}

// UpdateSiblings leads direct ports, and those without a link, to the instances that serve now.
func (l *Links) UpdateSiblings(ctx context.Context) error {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	isChanged, err := l.updateInstances()
	if !isChanged || l.tableName() == "" {
		return err
	}
	return errors.Join(err, l.writeTable(ctx))
}

// updateInstances saves all that the table says about single instances. The caller holds table.mu.
func (l *Links) updateInstances() (isChanged bool, _ error) {
	hasNewSiblings, siblingsErr := l.updateSiblings()
	if l.tableName() == "" {
		return hasNewSiblings, siblingsErr
	}

	hasNewDirect, directErr := l.updateDirect()
	return hasNewSiblings || hasNewDirect, cmp.Or(siblingsErr, directErr)
}

// updateSiblings saves the sibling for each link that has a name in a project. The caller holds table.mu.
func (l *Links) updateSiblings() (isChanged bool, _ error) {
	view := l.cfg.State.View()
	if state.IsFrozen(view) { // the restored state may lack instances that run
		return false, nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.saved {
		next := l.findSiblings(view, at)
		isChanged = isChanged || !maps.Equal(next, at.Siblings)
		at.Siblings = next
	}
	if !isChanged {
		return false, nil
	}

	// After an error the siblings stay, so that the next look writes the table also with a full disk.
	if err := durable.WriteJSON(l.cfg.File, l.saved); err != nil {
		return true, fmt.Errorf("listeners of the links: %w", err)
	}
	return true, nil
}

func (l *Links) findSiblings(view *state.View, at *listeners) map[string]sibling {
	siblings, seen := map[string]sibling{}, map[string]bool{}
	for _, r := range at.Resolvers {
		for _, link := range r.Links {
			route, _ := state.Routes.Get(view, link)
			if seen[link] || route.Spec.Link == nil {
				continue
			}

			seen[link] = true
			if s := l.chooseSibling(view, route.Service, route.Spec.Link.Revision); s.IP.Is4() {
				siblings[link] = s
			}
		}
	}
	return siblings
}

// chooseSibling returns a healthy instance of the serving or pinned revision. Only if no node has one, it returns
// another that runs: the healthy ones first, then that revision. The result is zero if this node has none.
func (l *Links) chooseSibling(view *state.View, service string, pin int) (best sibling) {
	const wanted, healthy = 1, 2 // they add up to a rank
	svc, _ := state.Services.Get(view, service)
	bestRank, bestID, isServed := -1, "", false
	for id, inst := range state.Instances.By(view, state.ByService, service) {
		status, _ := state.InstanceStatuses.Get(view, id)
		if inst.Run != "" || inst.Desired != core.DesiredRun || status.Phase != core.InstanceRunning {
			continue
		}

		rank := 0
		switch {
		case inst.Revision == cmp.Or(pin, svc.Active):
			rank = wanted
		case pin != 0, inst.Revision == svc.Previous:
			continue
		case svc.Active != 0 && specOf(view, &inst).Rollout.Approval != nil:
			continue
		}
		if status.Healthy {
			rank += healthy
		}
		isServed = isServed || rank == wanted+healthy

		ip, err := netip.ParseAddr(status.IP)
		isBetter := rank > bestRank || rank == bestRank && id < bestID
		if err == nil && inst.Node == l.cfg.Node && isBetter {
			best, bestRank, bestID = sibling{sdk.ProjectBridge(l.cfg.Cluster, specOf(view, &inst).Project), ip}, rank, id
		}
	}

	if isServed && bestRank < wanted+healthy {
		return sibling{}
	}
	return best
}

// siblingAddresses returns the address of the sibling for each address of a name; zero if it has none.
func siblingAddresses(targets map[string]*listeners) map[netip.Addr]netip.Addr {
	addresses := map[netip.Addr]netip.Addr{}
	for target, at := range targets {
		for _, r := range at.Resolvers {
			for _, link := range r.Links {
				addresses[nameAddress(target, at.Ports[link])] = at.Siblings[link].IP
			}
		}
	}
	return addresses
}
