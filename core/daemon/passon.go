package daemon

import (
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server"
	"github.com/instarhq/instar/core/server/listener"
	"github.com/instarhq/instar/core/state"
)

// forwarding makes every member answer for the whole cluster.
func (d *Daemon) forwarding() *server.Forwarding {
	return &server.Forwarding{
		Node: d.cfg.Node, Leader: d.leader, Send: d.passOn, Current: d.current,
		Seq: func() uint64 { return d.state.View().Seq() }, Applied: d.state.Wait,
		Heard: d.beats.client.Acknowledged, Explain: d.member.cluster.ExplainNoLeader,
		Describe: func(name string) core.Node {
			node, _ := state.Nodes.Get(d.state.View(), name)
			return node
		},
	}
}

// leader returns the leader's name as far as this node knows. It returns this node only when it accepts writes.
func (d *Daemon) leader() string {
	leader := d.store.Leader()
	if leader == d.cfg.Node && !d.store.IsLeader() {
		return ""
	}
	return leader
}

// peers returns the other members in the form of the API.
func (d *Daemon) peers() *listener.Peers {
	return &listener.Peers{Mesh: d.member.mesh, State: d.state}
}

// passOn forwards a request to another member, and counts it.
func (d *Daemon) passOn(node string, r *http.Request) (*http.Response, error) {
	resp, err := d.peers().Send(node, r)
	if err != nil {
		d.telemetry.Forwarded(0)
		return nil, err
	}
	d.telemetry.Forwarded(resp.StatusCode)
	return resp, nil
}
