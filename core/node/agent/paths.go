package agent

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Paths knows how this node reaches the other members; core/platform/mesh implements it.
type Paths interface {
	// Detours returns the members to which the direct link has failed for a while.
	Detours() map[string]core.Detour
	// IsDirect reports whether the direct link to a member is in use now.
	IsDirect(node string) bool
	// Check tries the path to a member in the background.
	Check(node string)
	// PathsChanged receives a value when the results of Detours or IsDirect change. It has one reader.
	PathsChanged() <-chan struct{}
}

// addPaths adds what this node knows about its links to the others.
func (a *Agent) addPaths(node *core.Node) {
	if a.cfg.Paths == nil || !state.HasLevel(a.view(), core.LevelOutcomes) {
		return
	}

	node.Detours = a.cfg.Paths.Detours()
	for _, peer := range slices.Sorted(maps.Keys(node.Unreached)) {
		// If the cluster's own port is not reached either, the link is broken. Two followers may not have noticed that.
		a.cfg.Paths.Check(peer)
		if !a.cfg.Relays.IsBlocked(peer) || !a.cfg.Paths.IsDirect(peer) {
			node.Unblocked = append(node.Unblocked, peer)
		}
	}
}
