package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/daemon/features"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/node/artifacts"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/relay"
	"github.com/instarhq/instar/core/node/shutdown"
	"github.com/instarhq/instar/core/node/volumes/fence"
	"github.com/instarhq/instar/core/node/volumes/replica"
	"github.com/instarhq/instar/core/node/volumes/volumecopy"
	"github.com/instarhq/instar/core/observe/measurements/collect"
	"github.com/instarhq/instar/core/observe/measurements/export"
	"github.com/instarhq/instar/core/observe/measurements/query"
	"github.com/instarhq/instar/core/observe/problems"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/clock"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/platform/mesh"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/server/listener"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/raftstore"
)

// Daemon is one node. Call New, Start, Wait and Close, in this order.
type Daemon struct {
	cfg Config
	log hclog.Logger

	clock      *clock.Clock // for stored times with a duration
	wall       *clock.Wall  // for records, certificates and tokens
	dir        *datadir.Dir
	member     *member // nil: a single node
	store      *raftstore.Store
	state      *state.State
	host       *driverhost.Host
	engine     *deploy.Engine
	features   features.Set
	mesh       *mesh.Mesh // nil: no other nodes
	beats      *beats
	hasAgent   atomic.Bool  // beats has one; for the parts that start before
	relay      *relay.Relay // nil: no other nodes
	archive    *archive.Archive
	links      *links.Links
	shutdown   *shutdown.Node
	recording  sync.Mutex // held while targets are added to the node's record
	artifacts  *artifacts.Exchange
	copies     artifacts.Copies
	volumes    *volumecopy.Exchange // nil on a single node
	replicas   *replica.Node        // nil on a single node
	fences     *fence.Renewer       // nil on a single node
	scanner    *scanner.Scanner
	sboms      *sbom.Maker
	advisories *advisories.Library
	loops      loop.Metrics
	secrets    *secrets.Service
	measures   *collect.Collector
	problems   *problems.Finder
	tokenUses  *token.Uses
	exporter   *export.Exporter
	queries    *query.Asker
	api        swap // the current handler of the API
	server     *listener.Server
	address    net.Addr // of the API over TCP; nil: none
	telemetry  *telemetry.Telemetry
	metrics    net.Listener // for Prometheus without credentials; nil: none
	scrapes    *http.Server // on it

	ctx    context.Context // ends when Close starts, or a part fails
	cancel context.CancelCauseFunc
	group  sync.WaitGroup // background work of the parts

	retiring atomic.Bool // set when Close starts to hand over to other nodes

	started   []part
	closeOnce sync.Once
	closeErr  error
}

// New checks the configuration and returns a Daemon. It changes nothing on the machine.
func New(cfg Config) (*Daemon, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	figures, err := telemetry.New(cfg.Version)
	if err != nil {
		return nil, err
	}
	wall := clock.NewWall()
	d := &Daemon{cfg: cfg, log: cfg.Logger, clock: clock.New(wall.Now), wall: wall, telemetry: figures}
	d.ctx, d.cancel = context.WithCancelCause(context.Background())
	d.server = &listener.Server{Context: d.ctx, Failed: d.cancel, Logger: d.log}
	return d, nil
}

// Start starts every part, and returns when the API answers. If a part fails, Start stops the previous ones. ctx limits
// only the start.
func (d *Daemon) Start(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)() // if a part fails now, Start must not wait any longer
	for _, p := range d.parts() {
		err := p.start(ctx)
		if err == nil {
			d.started = append(d.started, p)
		}
		if failure := context.Cause(d.ctx); failure != nil {
			err = failure
		}
		if err != nil {
			err = fmt.Errorf("start %s: %w", p.name, err)
			return errors.Join(err, d.Close())
		}
	}
	return nil
}

// errClosed is the cause of the context's end after Close.
var errClosed = errors.New("closed")

// Wait returns nil after Close, or the reason when a part has failed. Then call Close.
func (d *Daemon) Wait() error {
	<-d.ctx.Done()
	if err := context.Cause(d.ctx); !errors.Is(err, errClosed) {
		return err
	}
	return nil
}

// Close ends all background work, and stops the parts in the reverse order of their start. Drivers and instances
// continue.
func (d *Daemon) Close() error {
	d.closeOnce.Do(func() {
		if d.member != nil && d.store != nil && d.ctx.Err() == nil {
			d.retiring.Store(true)
			d.retire()
		}
		d.cancel(errClosed)
		d.group.Wait()
		var errs []error
		for i := len(d.started) - 1; i >= 0; i-- {
			p := d.started[i]
			if p.stop == nil {
				continue
			}
			if err := p.stop(); err != nil {
				errs = append(errs, fmt.Errorf("stop %s: %w", p.name, err))
			}
		}
		d.closeErr = errors.Join(errs...)
	})
	return d.closeErr
}

// background runs a function of a part until the daemon ends. If it ends earlier, the daemon ends, because a restarted
// node is better than one that does only half of its work.
func (d *Daemon) background(name string, run func(context.Context) error) {
	d.group.Go(func() {
		err := run(d.ctx)
		if d.ctx.Err() != nil {
			return
		}
		if err == nil {
			err = errors.New("ended without a reason")
		}
		if d.retiring.Load() { // effects of other stopping nodes are not failures of this one
			d.log.Warn("a part ended before the daemon did", "part", name, "error", err)
			d.cancel(errClosed)
			return
		}
		d.cancel(fmt.Errorf("%s: %w", name, err))
	})
}

// Address returns the address of the API over TCP; nil: none.
func (d *Daemon) Address() net.Addr { return d.address }

// Socket returns the path of the API's unix socket.
func (d *Daemon) Socket() string { return d.cfg.Socket }
