package agent

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/firewall"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// The firewall is read at this interval, and for a failed instance if the last reading is older than firewallFresh.
const (
	firewallEvery   = 30 * time.Second
	firewallFresh   = time.Second
	firewallTimeout = 5 * time.Second
)

// blockedCalls has the compute targets whose instances the firewall of this node keeps from calling other services.
type blockedCalls struct {
	changed chan struct{}

	reading    sync.Mutex // guards the next two
	read       time.Time
	hadProject map[targetKey]bool // when it last had callers

	mu      sync.Mutex
	reasons map[targetKey]string
}

func (b *blockedCalls) reason(key targetKey) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reasons[key]
}

// addTo returns the targets with the reasons. They stay healthy: instances without calls work.
func (b *blockedCalls) addTo(targets []core.Target) []core.Target {
	targets = slices.Clone(targets)
	for i := range targets {
		t := &targets[i]
		if why := b.reason(targetKey{t.Driver, t.Name}); why != "" && t.Kind == core.DriverCompute && t.Healthy {
			t.Reason = strings.TrimPrefix(t.Reason+"; "+why, "; ")
		}
	}
	return targets
}

func (a *Agent) watchFirewall(ctx context.Context) {
	tick := time.NewTicker(firewallEvery)
	defer tick.Stop()
	for {
		a.readFirewall(ctx, 0)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// readFirewall updates the blocked calls. It runs no program unless instances outside of the node's network namespace
// have calls, or processes have direct ports.
func (a *Agent) readFirewall(ctx context.Context, maxAge time.Duration) {
	b := &a.blocked
	b.reading.Lock()
	defer b.reading.Unlock()
	if time.Since(b.read) < maxAge {
		return
	}
	reasons := map[targetKey]string{}
	if called, direct := a.calledAddresses(), a.targetsWithDirectPorts(); len(called)+len(direct) > 0 {
		ctx, cancel := context.WithTimeout(ctx, firewallTimeout)
		defer cancel()
		rules, err := firewall.Read(ctx)
		b.read = time.Now()
		if err != nil {
			a.log.Debug("cannot read the firewall", "error", err)
			return
		}
		for key := range direct {
			reasons[key] = a.whyDirectIsBlocked(rules)
		}
		for key, addresses := range called {
			for _, result := range a.judgeCalls(rules, key, addresses) {
				if result.Verdict == firewall.Blocked {
					reasons[key] = fmt.Sprintf("%s on node %s blocks calls to other services; run there: %s",
						result.Firewall, a.cfg.Node, result.Command)
				}
			}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !maps.Equal(b.reasons, reasons) {
		b.reasons = reasons
		select {
		case b.changed <- struct{}{}:
		default:
		}
	}
}

// judgeCalls judges the calls of a target's instances from the bridges that they use.
func (a *Agent) judgeCalls(rules *firewall.Rules, key targetKey, called []netip.AddrPort) (results []firewall.Result) {
	inside, outside := a.callersOf(key)
	if !inside && !outside { // the failed instances are gone
		inside = a.blocked.hadProject[key]
	}
	if a.blocked.hadProject == nil {
		a.blocked.hadProject = map[targetKey]bool{}
	}
	a.blocked.hadProject[key] = inside

	if inside {
		result, _ := rules.JudgeBridges(sdk.ProjectBridgePrefix, called[0], links.FirstPort, links.LastPort)
		results = append(results, result)
	}
	if outside || !inside {
		for _, address := range called {
			results = append(results, rules.JudgeNeighbour(address, links.FirstPort, links.LastPort))
		}
	}
	return results
}

// callersOf reports whether a target has instances on the bridge of a project, and callers elsewhere.
func (a *Agent) callersOf(key targetKey) (inside, outside bool) {
	view := a.view()
	hasBridges := slices.ContainsFunc(a.cfg.Host.Targets(), func(t core.Target) bool {
		return key == targetKey{t.Driver, t.Name} && t.Unsupported.Projects == ""
	})
	for _, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
		switch {
		case key != targetKey{inst.Driver, inst.Target}:
		case revision.Spec.Project != "" && hasBridges:
			inside = true
		case len(revision.Spec.Calls) > 0:
			outside = true
		}
	}
	return inside, outside
}

// calledAddresses returns the addresses of the links that the instances of each target call, except those on the
// loopback interface. A blocked target keeps its addresses after its failed instances are gone.
func (a *Agent) calledAddresses() map[targetKey][]netip.AddrPort {
	called := map[targetKey][]netip.AddrPort{}
	for _, t := range a.cfg.Host.Targets() {
		key := targetKey{t.Driver, t.Name}
		if t.Kind != core.DriverCompute || t.NodeAddress == "" || t.NodeAddress == sdk.NoNodeAddress {
			continue
		}
		target := links.Target(t.NodeAddress)
		for name, route := range state.Routes.All(a.view()) {
			if route.Spec.Link == nil || !a.cfg.Links.IsOpen(target, name) {
				continue
			}
			listen, _ := a.cfg.Links.Listen(target, name) // empty with an error
			if address, err := netip.ParseAddrPort(listen); err == nil {
				called[key] = append(called[key], address)
			}
		}
		needsDNS, _ := a.callersOf(key)
		isWatched := needsDNS || a.blocked.reason(key) != ""
		if host, err := netip.ParseAddr(t.NodeAddress); err == nil && called[key] == nil && isWatched {
			called[key] = []netip.AddrPort{netip.AddrPortFrom(host, links.FirstPort)}
		}
	}
	return called
}

// withBlockedCalls adds to the failure of an instance that the firewall blocks its calls, if it does.
func (w *worker) withBlockedCalls(ctx context.Context, failure string) string {
	inst := w.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	if failure == "" || len(revision.Spec.Calls) == 0 && revision.Spec.Project == "" {
		return failure
	}
	w.agent.readFirewall(ctx, firewallFresh)
	if why := w.agent.blocked.reason(targetKey{inst.Driver, inst.Target}); why != "" && !strings.HasSuffix(failure, why) {
		return failure + "; " + why
	}
	return failure
}
