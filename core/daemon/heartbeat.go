package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core/node/agent"
	"github.com/instarhq/instar/core/platform/heartbeat"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/state"
)

// beats handles heartbeats: it receives them while this node leads, and sends those of this node.
type beats struct {
	agent   atomic.Pointer[agent.Agent] // of this node; nil before it runs
	tracker *heartbeat.Tracker
	server  *heartbeat.Server
	client  *heartbeat.Client
}

// startHeartbeat starts to receive and to send heartbeats.
func (d *Daemon) startHeartbeat(context.Context) error {
	b := &beats{tracker: heartbeat.NewTracker()}
	b.server = &heartbeat.Server{
		Node: d.cfg.Node, Tracker: b.tracker, Clock: d.wall,
		Seq:    func() uint64 { return d.state.View().Seq() },
		Leases: d.leasesOf,
		Peer: func(ctx context.Context) string {
			peer, _ := mesh.PeerOf(ctx)
			return peer.Node
		},
	}
	send := heartbeat.Local(b.server, nil)
	if d.mesh != nil {
		d.mesh.Handle(heartbeat.Path, b.server)
		send = heartbeat.Local(b.server, heartbeat.HTTP(d.mesh.Client(), mesh.URL))
	}
	started := time.Now()
	b.client = heartbeat.NewClient(heartbeat.ClientConfig{
		Leader: d.store.Leader, Send: send, Clock: d.wall, Logger: d.log.Named("heartbeat"),
		Beat: func() heartbeat.Beat {
			a := b.agent.Load()
			return heartbeat.Beat{
				Node: d.cfg.Node, Seq: d.state.View().Seq(), Settled: a != nil && a.Settled(), Started: started,
			}
		},
	})
	d.beats = b
	d.background("heartbeat", b.client.Run)
	return nil
}

// leasesOf returns the leases that a node holds, according to this node's view.
func (d *Daemon) leasesOf(node string) map[string]uint64 {
	held := map[string]uint64{}
	for id, lease := range state.Leases.By(d.state.View(), state.ByNode, node) {
		held[id] = lease.Epoch
	}
	return held
}

// caughtUp returns when the view has everything that the store has.
func (d *Daemon) caughtUp(ctx context.Context) error { return d.state.Wait(ctx, d.store.Seq()) }
