package forward

import (
	"context"
	"net"
	"time"

	"github.com/instarhq/instar/core"
)

// Protocol is the name of the protocol in TLS (ALPN).
const Protocol = "instar-propose/1"

// Peer is another node with its address.
type Peer struct {
	Node    string
	Address string
}

// Dial opens a connection to a peer, and verifies that it is that node.
type Dial func(ctx context.Context, to Peer) (net.Conn, error)

// Progress has the positions of a node.
type Progress struct {
	Node      string `json:"node"`
	Leader    string `json:"leader,omitempty"` // the leader that it follows
	Term      uint64 `json:"term"`
	LogLast   uint64 `json:"log_last"`  // latest entry of its log, committed or not
	Committed uint64 `json:"committed"` // latest entry that it knows to be committed
	Applied   uint64 `json:"applied"`   // latest entry in its state
	Seq       uint64 `json:"seq"`       // newest record
	// time since the last message of the leader; 0 on the leader, negative: never
	Contact time.Duration `json:"contact"`
}

// Handler answers requests for the store of a node. Its methods send no requests to other nodes.
type Handler interface {
	// Propose commits a transaction if this node leads. Otherwise the outcome is CodeNotLeader. It calls done once with
	// the outcome, possibly before it returns. Neither it nor done blocks. After until, if that is not zero, the
	// transaction must not be proposed.
	Propose(txn core.Txn, until time.Time, done func(core.Receipt, error))
	// ReadIndex returns a sequence number that includes everything that was committed before the call, if this node
	// leads. Otherwise the error is CodeNotLeader.
	ReadIndex(ctx context.Context) (uint64, error)
	// Progress returns the positions of the node.
	Progress() Progress
	// Compare takes the tree head of a peer's log, and returns the node's own at the same size. CodeUnavailable if its
	// log is shorter or another one.
	Compare(ctx context.Context, peer string, head core.TreeHead) (core.TreeHead, error)
}

// Answer is the response of a peer to a transaction.
type Answer struct {
	Receipt core.Receipt
	// Seen is the latest record of the peer when it refused the transaction.
	Seen uint64
}
