// Package teardown ends all instances and routes of a data directory's drivers, without the daemon.
package teardown

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/guard"
	"github.com/instarhq/instar/sdk/kit/inmemory"
)

// grace is the time between the request to stop and the kill of an instance.
const grace = 10 * time.Second

// Torn is what a teardown has ended.
type Torn struct {
	Instances int
	Routes    int
	Targets   int
	Shared    int  // targets whose instances and routes were kept
	Paused    bool // they were kept because they may belong to the original of this restored cluster
}

// Run ends all instances and routes of a data directory's drivers, and then the drivers. It uses only the drivers, so
// it works if the store is damaged. It refuses a directory that a daemon uses. The error has everything that could not
// be ended.
func Run(ctx context.Context, dataDir string, logger hclog.Logger) (Torn, error) {
	return (&teardown{}).run(ctx, dataDir, logger)
}

// RunLocal is like Run, but keeps the instances and routes of cluster-scoped targets, which other nodes still use.
func RunLocal(ctx context.Context, dataDir string, logger hclog.Logger) (Torn, error) {
	return (&teardown{keepsShared: true}).run(ctx, dataDir, logger)
}

func (t *teardown) run(ctx context.Context, dataDir string, logger hclog.Logger) (Torn, error) {
	if _, err := os.Stat(dataDir); err != nil {
		return Torn{}, fmt.Errorf("data directory: %w", err)
	}
	dir, err := datadir.Open(dataDir, false)
	if errors.Is(err, fs.ErrNotExist) {
		return Torn{}, nil // no daemon ever ran here
	}
	if err != nil {
		return Torn{}, err
	}
	defer func() { _ = dir.Close() }() // nothing is written to it
	record, err := dir.ReadNode()
	if errors.Is(err, fs.ErrNotExist) {
		return Torn{}, nil // no driver was ever started
	}
	if err != nil {
		return Torn{}, err
	}
	if dir.HasPaused() {
		t.keepsShared, t.torn.Paused = true, true
	}
	config := dir.Host(record)
	config.Logger = logger
	host, err := driverhost.New(config)
	if err != nil {
		return Torn{}, err
	}
	t.note(guard.ThawAll(dir.File(datadir.Freezes))) // a frozen program cannot stop
	var group sync.WaitGroup
	for _, target := range record.Targets {
		group.Go(func() { t.note(t.target(ctx, host, record, &target)) })
	}
	group.Wait()
	t.note(host.Teardown(ctx))
	t.note(links.DeleteTable(ctx, dir.File(datadir.Links)))
	if folder, err := inmemory.OpenShared(dir.File(datadir.Certificates)); err == nil { // else there never were any
		t.note(folder.Sweep(func(string) bool { return false }))
	}
	return t.torn, errors.Join(t.errs...)
}

// teardown collects the results of all targets.
type teardown struct {
	keepsShared bool

	mu   sync.Mutex
	torn Torn
	errs []error
}

func (t *teardown) note(err error) {
	if err == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs = append(t.errs, err)
}

func (t *teardown) count(add func(*Torn)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	add(&t.torn)
}

func (t *teardown) target(
	ctx context.Context, host *driverhost.Host, record *datadir.Node, target *datadir.Target,
) error {
	isOpen, err := host.OpenAsBefore(ctx, driverhost.TargetConfig(*target))
	if isOpen {
		t.count(func(torn *Torn) { torn.Targets++ })
		isShared := slices.ContainsFunc(host.Targets(), func(open core.Target) bool {
			return open.Kind == target.Kind && open.Driver == target.Driver && open.Scope == core.ScopeCluster
		})
		switch {
		case isShared && t.keepsShared && target.Kind != core.DriverMetrics:
			t.count(func(torn *Torn) { torn.Shared++ })
		case target.Kind == core.DriverCompute:
			err = t.instances(ctx, host, record, target)
		case target.Kind == core.DriverTraffic:
			err = t.routes(ctx, host, target)
		}
	}
	if err != nil {
		return fmt.Errorf("%s %s %s: %w", target.Kind, target.Driver, target.Name, err)
	}
	return nil
}

// instances ends every instance of the cluster at a target, whatever its generation.
func (t *teardown) instances(
	ctx context.Context, host *driverhost.Host, record *datadir.Node, target *datadir.Target,
) error {
	driver, err := host.Compute(target.Driver, target.Name)
	if err != nil {
		return err
	}
	list, err := driver.List(ctx, record.Cluster)
	if err != nil {
		return err
	}
	var group sync.WaitGroup
	for _, inst := range list {
		group.Go(func() {
			if err := driver.Destroy(ctx, inst.ID, grace); err != nil {
				t.note(fmt.Errorf("instance %s: %w", inst.ID, err))
				return
			}
			t.count(func(torn *Torn) { torn.Instances++ })
		})
	}
	group.Wait()
	return nil
}

func (t *teardown) routes(ctx context.Context, host *driverhost.Host, target *datadir.Target) error {
	driver, err := host.Traffic(target.Driver, target.Name)
	if err != nil {
		return err
	}
	ids, err := driver.List(ctx)
	if err != nil {
		return err
	}
	// Beside each other: a driver may take changes that come together for the price of one.
	var group sync.WaitGroup
	for _, id := range ids {
		group.Go(func() {
			seen, err := driver.Observe(ctx, id)
			if err == nil {
				err = driver.Remove(ctx, id, seen.Generation, 0)
			}
			if err != nil {
				t.note(fmt.Errorf("route %s: %w", id, err))
				return
			}
			t.count(func(torn *Torn) { torn.Routes++ })
		})
	}
	group.Wait()
	return nil
}
