package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/ratelimit"
	"github.com/instarhq/instar/core/state"
)

// Server is a node in Raft's configuration.
type Server struct {
	Node  string
	Voter bool
}

func indexOf(servers []Server, node string) int {
	return slices.IndexFunc(servers, func(s Server) bool { return s.Node == node })
}

// Raft is what membership needs of the store. Only the leader can change Raft's configuration.
type Raft interface {
	IsLeader() bool
	Leader() string // its name; empty: not known
	Servers() ([]Server, error)
	AddNonvoter(ctx context.Context, node string) error
	AddVoter(ctx context.Context, node string) error
	Demote(ctx context.Context, node string) error
	Remove(ctx context.Context, node string) error
	// TransferLeadership makes a voter with all records the leader; empty: any.
	TransferLeadership(ctx context.Context, to string) error
	// Replica returns the position of this node's store in the log.
	Replica() core.Replica
	ClusterName() string
	ClusterID() string
}

// Config configures a Cluster.
type Config struct {
	Node        string
	Address     string   // at which other members reach this node
	Peers       []string // addresses to look for other members, besides those in the store
	API         []string // names and addresses of this node's API, for its certificate
	Version     string
	DataDir     string
	State       *state.State
	Raft        Raft
	Mesh        *mesh.Mesh
	Credentials *credentials.Store
	Registry    *Registry
	Record      *Record
	// CloseTraffic stops this node's data planes from accepting connections. Leave calls it when the node has no
	// instances any more and still reaches the other nodes. reopen undoes it.
	CloseTraffic func(ctx context.Context) (reopen func())
	// CheckAddress finds out whether this node could hold an IP as a floating address.
	CheckAddress func(ctx context.Context, ip netip.Addr) core.AddressCheck
	// LeavingData returns the services whose data the drain of a node is moving. nil: no data moves.
	LeavingData func(r state.Reader, node string) []string
	// DeadAfter and NodeGrace are the settings of a cluster that Init makes.
	DeadAfter, NodeGrace time.Duration
	Logger               hclog.Logger

	Now func() time.Time
	// Level is the newest level of stored formats that this node reads.
	Level int
	// Artifacts returns those of which this node has a verified copy. It may be nil.
	Artifacts func() []core.Digest
}

// Cluster is the membership of one node. Make it with New, which registers the handlers for requests of other members,
// and run it with Run.
type Cluster struct {
	cfg     Config
	log     hclog.Logger
	now     func() time.Time
	started time.Time

	mu        sync.Mutex
	record    *Record
	authority *ca.CA // nil: this node does not have the CA's key
	// beforePromotion sends a node the other data that a voter must have; nil: nothing.
	beforePromotion func(ctx context.Context, node string) error

	left     chan struct{} // closed by Leave
	leftOnce sync.Once
	renewNow chan struct{} // requests a new certificate of this node

	failedJoins *ratelimit.Limiter
}

// The defaults of a cluster.
const (
	DefaultDeadAfter = 24 * time.Hour
	DefaultNodeGrace = 30 * time.Second
)

// The limit of failed joins from one address. It keeps logs and processors free; against guessing, the secret has 256
// random bits.
const (
	failedJoinBurst = 5
	failedJoinEvery = 2 * time.Second
)

// New makes the membership of a node.
func New(cfg Config) (*Cluster, error) {
	if cfg.LeavingData == nil {
		cfg.LeavingData = func(state.Reader, string) []string { return nil }
	}
	if cfg.NodeGrace == 0 {
		cfg.NodeGrace = DefaultNodeGrace
	}
	c := &Cluster{
		cfg: cfg, log: cfg.Logger.Named("cluster"), now: cfg.Now, started: cfg.Now().UTC(), record: cfg.Record,
		left: make(chan struct{}), renewNow: make(chan struct{}, 1),
		failedJoins: ratelimit.New(rate.Every(failedJoinEvery), failedJoinBurst, cfg.Now),
	}
	if err := c.loadAuthority(); err != nil {
		return nil, err
	}
	c.registerHandlers()
	return c, nil
}

// updateRecord changes cluster.json, then the copy in memory.
func (c *Cluster) updateRecord(change func(*Record)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := &Record{Node: c.cfg.Node}
	if c.record != nil {
		next = c.record.clone()
	}
	change(next)
	if err := next.Save(c.cfg.DataDir); err != nil {
		return err
	}
	c.record = next
	return nil
}

func (c *Cluster) phase() Phase {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.record == nil {
		return ""
	}
	return c.record.Phase
}

// Left returns a channel that is closed when the node has left the cluster. The daemon ends then.
func (c *Cluster) Left() <-chan struct{} { return c.left }

// clusterOf returns the Cluster object; false: the node is standalone.
func clusterOf(r state.Reader) (core.Cluster, bool) { return state.Clusters.Get(r, core.ClusterObject) }

func errStandalone() error {
	return core.Errorf(core.CodeConflict, "this node is standalone, not a member of a cluster").
		WithHint("`instar cluster init` lets other machines join it; instard needs a cluster block in its " +
			"configuration for that")
}

// controller is the principal of the leader's own decisions.
const controller = "controller"

func (c *Cluster) update(ctx context.Context, meta core.Meta, change func(*state.Tx) error) (core.Receipt, error) {
	return c.cfg.State.Update(ctx, meta, change)
}
