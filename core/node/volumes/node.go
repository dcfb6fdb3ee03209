// Package volumes is the node's side of volumes: their directories and sources, and the steps of snapshots, restores,
// moves and failovers. core/feature/volumes/DESIGN.md describes both sides.
package volumes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/keyed"
)

// Config configures the volumes of services on this node.
type Config struct {
	Dir      string   // has a directory for each volume: SERVICE/NAME/NUMBER; empty: this node can have none
	Allow    []string // directories of the node that services may use, and "engine:NAME" or "engine:*"
	Unpacker Unpacker
	Copier   Copier   // nil: there are no other nodes
	Replicas Replicas // nil, too
	// Reserved has sources that only the listed services may use. A name can end with *.
	Reserved map[string][]string
	DataDir  string // of instard, which services must not use; empty: only Dir
	Fstab    string // the file with the mount points of the machine; empty: none
	Freezes  string // the directory for the leases of frozen instances
}

// Unpacker writes the snapshots of volumes that are in a restored snapshot of the cluster into the node's directory of
// volumes.
type Unpacker interface {
	IsUnpacking(service, name string) bool
	AwaitVolumes(ctx context.Context, service, name string) error
}

// Instances is what jobs need of the programs that write to volumes; core/node/agent implements it.
type Instances interface {
	CheckUnknownWriters(ctx context.Context, service string, volumes ...string) error
	CheckFreezable(ctx context.Context, s *core.VolumeSnapshot) error
	WhileWritersFrozen(context.Context, []*core.VolumeSnapshot, func(context.Context) error) (time.Duration, error)
	DestroyReplaced(ctx context.Context, s *core.VolumeSnapshot) error
}

// Node manages the volumes of one node. All exported fields are required.
type Node struct {
	Config
	Name      string
	State     *state.State
	View      func() *state.View          // never a frozen one
	Current   func(context.Context) error // waits until View has everything that was committed
	Go        func(func())                // starts a goroutine that the caller waits for
	Instances Instances
	Logger    hclog.Logger

	runner         *jobs.Runner
	volumeSync     sync.Mutex  // serialises removeVolumes and moveVolume
	createSync     sync.Mutex  // serialises createVolume
	adopting       keyed.Mutex // by the id of a volume, while its original is copied
	marks          marks
	awaitsSource   atomic.Bool                          // deleteTransfers will be repeated
	sourceSync     sync.Mutex                           // serialises the checks of the sources of volumes
	sourceProblems atomic.Pointer[[]core.VolumeProblem] // nil: not checked yet
}

// Start clears up after a crash, and watches the sources of volumes until ctx ends. Call it before Sync.
func (n *Node) Start(ctx context.Context, problemsChanged chan<- struct{}) {
	n.runner = &jobs.Runner{
		State: n.State, View: n.View, Current: n.Current, Meta: n.reportMeta(), Go: n.Go, Logger: n.Logger,
		Ended: func() { n.syncVolumeJobs(ctx) },
	}

	if n.hasSources() {
		n.adoptSources()
	}
	if n.Dir != "" {
		n.Go(func() { n.watchDirectories(ctx, problemsChanged) })
	}
	n.clearAfterCrash(ctx)
}

// SyncAll compares all volumes, jobs and volume snapshots with the store.
func (n *Node) SyncAll(ctx context.Context) {
	n.Go(n.removeVolumes)
	n.syncVolumeJobs(ctx)
	n.Go(func() { n.reportLostSnapshots(ctx) })
}

// Sync handles a change of an object.
func (n *Node) Sync(ctx context.Context, changed core.Kind) {
	switch changed {
	case core.KindVolume:
		n.Go(n.removeVolumes)
	case core.KindVolumeSnapshot, core.KindVolumeRestore, core.KindVolumeMove:
		n.syncVolumeJobs(ctx)
	}
}

func (n *Node) reportMeta() core.Meta {
	return core.Meta{Principal: "agent:" + n.Name, Verb: string(core.VerbAgentReport), Origin: n.Name}
}
