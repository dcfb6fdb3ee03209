// Package volumecopy carries the data of volumes between nodes, for a move, and for a restore from a snapshot that has
// stayed on the former node. The node that needs the data connects and names its job. The other node sends only what
// the store says that this job of this peer needs.
package volumecopy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/node/volumes/message"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// requestTimeout limits the wait for a request, and for the store to be current.
const requestTimeout = 30 * time.Second

// Exchange sends this node's volumes, and fetches those of other nodes. All fields are required.
type Exchange struct {
	Node    string
	Dir     volumedir.Dir
	State   *state.State
	Current func(context.Context) error // waits until State has everything that was committed
	Layer   *mesh.Layer                 // of the protocol mesh.Volume
	Logger  hclog.Logger
	// Replicas gets the connections of DialReplicas, and checks itself what their peer may read.
	Replicas func(ctx context.Context, conn net.Conn, peer string) error
	// FindLacks answers the plan of a restore.
	FindLacks func(ctx context.Context, parts []core.BackupTransfer) backups.Lacks
}

// Source names the data of one volume on another node.
type Source struct {
	Node    string `json:"-"`
	Service string `json:"service"`
	Volume  string `json:"volume"`
	Job     string `json:"job"` // the name of the move or of the restore
	IsAhead bool   `json:"-"`   // programs still write, and another Pull will follow
}

// request begins each connection. After the answer, it belongs to package transfer.
type request struct {
	Source
	Measure bool      `json:"measure,omitempty"` // only answer with the size
	Plan    *question `json:"plan,omitempty"`    // only answer this; there is no job yet
	Replica bool      `json:"replica,omitempty"` // the connection belongs to Exchange.Replicas, without an answer

	Restore []core.BackupTransfer `json:"restore,omitempty"` // only answer what these would lack; since level 13
}

type answer struct {
	Refusal string `json:"refusal,omitempty"`
	Bytes   int64  `json:"bytes,omitempty"`

	Lacks backups.Lacks `json:"lacks,omitzero"`
}

// Size returns the disk space that the data uses.
func (x *Exchange) Size(ctx context.Context, from Source) (int64, error) {
	conn, got, err := x.open(ctx, request{Source: from, Measure: true})
	if err != nil {
		return 0, err
	}
	_ = conn.Close() // the answer is complete
	return got.Bytes, nil
}

// Pull makes a directory equal to the data, as transfer.Pull does.
func (x *Exchange) Pull(
	ctx context.Context, from Source, to string, since volumedir.Mark, progress func(bytes int64),
) (volumedir.Mark, error) {
	pull := transfer.Pull
	if from.IsAhead {
		pull = transfer.PullAhead
	}
	mark, err := pull(ctx, func(ctx context.Context) (net.Conn, error) {
		conn, _, err := x.open(ctx, request{Source: from})
		return conn, err
	}, to, since, progress)
	if err != nil {
		return mark, fmt.Errorf("copy volume %s from node %s: %w", from.Volume, from.Node, err)
	}
	return mark, nil
}

// DialReplicas connects to Exchange.Replicas of a node.
func (x *Exchange) DialReplicas(ctx context.Context, node string) (net.Conn, error) {
	conn, err := x.Layer.DialContext(ctx, node)
	if err != nil {
		return nil, err
	}
	if err := message.Write(conn, request{Replica: true}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func (x *Exchange) open(ctx context.Context, asked request) (conn net.Conn, got answer, err error) {
	conn, err = x.Layer.DialContext(ctx, asked.Node)
	if err != nil {
		return nil, got, err
	}
	got, err = message.Ask[answer](ctx, conn, asked.Node, asked)
	return conn, got, err
}

// Run answers other nodes until ctx ends.
func (x *Exchange) Run(ctx context.Context) error {
	var sending sync.WaitGroup
	defer sending.Wait()
	defer context.AfterFunc(ctx, func() { _ = x.Layer.Close() })()
	for {
		accepted, err := x.Layer.Accept()
		if err != nil {
			return err
		}
		conn, _ := accepted.(*mesh.Conn) // a Layer returns nothing else
		sending.Go(func() {
			defer func() { _ = conn.Close() }()
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			if err := x.send(ctx, conn); err != nil && ctx.Err() == nil {
				x.Logger.Warn("cannot send a volume", "to", conn.Peer.Node, "error", err)
			}
		})
	}
}

func (x *Exchange) send(ctx context.Context, conn *mesh.Conn) error {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	asked, err := message.Receive[request](conn, requestTimeout)
	if err != nil {
		return err
	}
	if asked.Replica {
		return x.Replicas(ctx, conn, conn.Peer.Node)
	}
	if asked.Plan != nil {
		return message.Write(conn, x.answerPlan(asked.Plan))
	}
	if len(asked.Restore) > 0 {
		return message.Write(conn, x.answerRestore(limited, asked.Restore))
	}
	var dir string
	var got answer
	if err = x.Current(limited); err == nil {
		dir, err = x.find(x.State.View(), conn.Peer.Node, &asked.Source)
	}
	if err == nil && asked.Measure {
		got.Bytes, err = volumedir.Size(dir)
	}
	if err != nil {
		got.Refusal = err.Error()
	}
	if err := errors.Join(err, message.Write(conn, got)); err != nil || asked.Measure {
		return err
	}
	return transfer.Serve(ctx, conn, dir)
}

// find returns the directory that a peer may read. Its path comes from the store, and not from the request.
func (x *Exchange) find(r state.Reader, peer string, s *Source) (string, error) {
	if move, _ := state.VolumeMoveOf(r, s.Service); move.IsActive() && move.Name == s.Job && move.From == x.Node &&
		move.To == peer {
		for _, v := range move.Volumes {
			if v.Service == s.Service && v.Name == s.Volume {
				dir := x.Dir.Volume(v.Service, v.Name, v.Number)
				if err := volumedir.CheckNoMounts(dir); err != nil {
					return "", err
				}
				return volumedir.Existing(dir)
			}
		}
	}
	if restore, _ := state.VolumeRestores.Get(r, s.Service); !restore.State.Over() && restore.Name == s.Job &&
		restore.From == x.Node && restore.Node == peer && slices.Contains(restore.Volumes, s.Volume) {
		return volumedir.Existing(x.Dir.InSnapshot(restore.SnapshotService(), restore.Snapshot, s.Volume))
	}
	return "", fmt.Errorf("no move or restore gives that volume to node %s", peer)
}
