package replica

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/message"
	"github.com/instarhq/instar/core/platform/compare"
)

// requestTimeout limits a connect, the wait for a request, and that for the store.
const requestTimeout = 10 * time.Second

// question is what a connection is for.
type question string

const (
	askAge      question = "age"      // any member, of a holder
	askIdentity question = "identity" // any member, of the node of one volume; since level 11
	askCapture  question = "capture"  // begins a round
	askData     question = "data"     // of one volume; the stream of btrfs or package transfer follows the answer
	askEnd      question = "end"      // whether the data of the round has stayed unchanged
	askListing  question = "listing"  // of one volume; package compare follows the answer; since level 12

	// Since level 14.
	askClaim     question = "claim"     // the node of the volumes, of a holder: which captures it has
	askForgotten question = "forgotten" // a holder, of the node that made its captures: whether its disk is older
)

// The methods of a round.
const (
	byRsync = "rsync"
	byBtrfs = "btrfs"
)

// request begins each connection.
type request struct {
	Ask     question          `json:"ask"`
	Service string            `json:"service"`
	Volumes []core.VolumeName `json:"volumes,omitempty"` // as the holder knows them
	Round   string            `json:"round,omitempty"`   // the holder chooses it
	Btrfs   bool              `json:"btrfs,omitempty"`   // the holder can receive snapshots
	Parent  string            `json:"parent,omitempty"`  // the round whose snapshots it has
	Volume  int               `json:"volume,omitempty"`  // for askData: an index of Volumes
	Anew    bool              `json:"anew,omitempty"`    // for askCapture: the mirror may be damaged
	Move    string            `json:"move,omitempty"`    // for askListing: keep the hashes until this move ends
	Limited bool              `json:"limited,omitempty"` // for askListing: read at Config.VerifyRate
	Cache   compare.Cache     `json:"cache,omitempty"`   // for askListing; an older source uses its cache
	// Claim describes the holder's copy. Serial is the least serial number for a new capture. Since level 14.
	Claim  claim `json:"claim,omitzero"`
	Serial int64 `json:"serial,omitempty"`
}

type answer struct {
	Refusal string                 `json:"refusal,omitempty"`
	IsFull  bool                   `json:"full,omitempty"` // the reason of the refusal; since level 12
	View    core.VolumeReplicaView `json:"view,omitzero"`
	Method  string                 `json:"method,omitempty"`
	After   time.Duration          `json:"after,omitempty"` // from the request to the instant of the data, at least
	Bytes   []int64                `json:"bytes,omitempty"` // of each volume; 0 for the differences to Parent
	// Identities has those of the directories, by volume. Missing: the node lacks the directory. Since level 11.
	Identities map[string]string `json:"identities,omitempty"`
	Missing    bool              `json:"missing,omitempty"`
	// Began and Origin are those of a volumedir.Round. Mirrors changes when the source has read all files again; it is
	// empty for btrfs. Since level 12.
	Began   time.Time `json:"began,omitzero"`
	Origin  string    `json:"origin,omitempty"`
	Mirrors string    `json:"mirrors,omitempty"`
	// Serials has that of each volume's capture. IsReverted: the holder's copy is newer. Since level 14.
	Serials    []int64 `json:"serials,omitempty"`
	IsReverted bool    `json:"reverted,omitempty"`
	Claim      claim   `json:"claim,omitzero"`
}

// open sends a request, and returns the connection after the answer. It is closed when ctx ends.
func (n *Node) open(ctx context.Context, node string, asked *request) (conn net.Conn, got answer, err error) {
	dialing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err = n.cfg.Dial(dialing, node)
	if err != nil {
		return nil, got, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	got, err = message.Ask[answer](ctx, conn, node, asked)
	if err != nil && got.IsFull {
		err = fmt.Errorf("%w; %w", err, ErrSourceFull)
	}
	return conn, got, err
}

// ask is open for a request that needs only its answer.
func (n *Node) ask(ctx context.Context, node string, asked *request) (answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, got, err := n.open(ctx, node, asked)
	return got, err
}

// bandwidth limits what all rounds of a node send together, and what they receive. The zero value has no limit.
type bandwidth struct{ sent, received *rate.Limiter }

// burst is the most that passes at once.
const burst = 64 << 10

func newBandwidth(bytesPerSecond int64) bandwidth {
	if bytesPerSecond == 0 {
		return bandwidth{}
	}
	limit := rate.Limit(bytesPerSecond)
	return bandwidth{sent: rate.NewLimiter(limit, burst), received: rate.NewLimiter(limit, burst)}
}

// limit returns a connection for the data of a copy. During a move to that copy it has no limit, because clients wait.
func (n *Node) limit(ctx context.Context, conn net.Conn, replica *core.VolumeReplica) net.Conn {
	if n.bandwidth == (bandwidth{}) {
		return conn
	}
	wait := func(l *rate.Limiter, bytes int) {
		if !isMovingTo(n.cfg.State.View(), replica) {
			_ = l.WaitN(ctx, bytes) // the connection ends with ctx
		}
	}
	return &limitedConn{Conn: conn, bandwidth: n.bandwidth, wait: wait}
}

type limitedConn struct {
	net.Conn
	bandwidth
	wait func(l *rate.Limiter, bytes int)
}

func (c *limitedConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer[:min(len(buffer), burst)])
	c.wait(c.received, n)
	return n, err
}

func (c *limitedConn) Write(data []byte) (written int, err error) {
	for part := range slices.Chunk(data, burst) {
		c.wait(c.sent, len(part))
		n, err := c.Conn.Write(part)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
