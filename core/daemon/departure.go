package daemon

import (
	"github.com/instarhq/instar/core/node/departure"
	"github.com/instarhq/instar/core/state"
)

// departure ends the traffic of this node when it leaves its cluster.
func (d *Daemon) departure() *departure.Node {
	return &departure.Node{Dir: d.dir, Host: d.host, State: d.state, Logger: d.log}
}

// endTraffic removes the routes of a node that has left its cluster. It runs when the agent has ended.
func (d *Daemon) endTraffic() error {
	if !d.departed() {
		return nil
	}
	return d.departure().End()
}

// departed reports whether this node was drained and has left its cluster permanently.
func (d *Daemon) departed() bool {
	if d.member == nil || d.member.cluster == nil {
		return false
	}
	select {
	case <-d.member.cluster.Left():
	default:
		return false
	}
	m, there := state.Members.Get(d.state.View(), d.cfg.Node)
	return there && m.Drain != nil
}
