package artifacts

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Drivers provides the node's drivers to its agent. Its compute drivers can fetch an artifact from other nodes, if the
// source does not have it.
func (x *Exchange) Drivers() agent.Host { return drivers{x.Host, x} }

type drivers struct {
	*driverhost.Host
	artifacts *Exchange
}

// Compute implements agent.Host.
func (d drivers) Compute(driver, target string) (sdk.Compute, error) {
	client, err := d.Host.Compute(driver, target)
	if err != nil {
		return nil, err
	}
	return &fetcher{client, d.artifacts, driver}, nil
}

// fetcher is a compute driver that also fetches artifacts from a restored snapshot and from other nodes. So it is
// sufficient that one node has an artifact, even if its source is lost.
type fetcher struct {
	sdk.Compute
	artifacts *Exchange
	driver    string
}

// RunHealthCommand implements sdk.HealthCommander, which the embedded interface hides.
func (f *fetcher) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	commander, ok := f.Compute.(sdk.HealthCommander)
	if !ok {
		return sdk.HealthResult{}, sdk.Unsupported("driver %s does not run health commands", f.driver)
	}
	return commander.RunHealthCommand(ctx, spec, timeout)
}

// Fetch implements sdk.Compute.
func (f *fetcher) Fetch(ctx context.Context, artifact sdk.Artifact, progress func(sdk.FetchProgress)) error {
	err := f.Compute.Fetch(ctx, artifact, progress)
	if !elsewhere(err) || artifact.Digest == "" || ctx.Err() != nil {
		return err
	}
	key := artifactKey{f.driver, core.Digest(artifact.Digest)}
	keeper, keeperErr := keeperOf(f.Compute, f.driver)
	if keeperErr != nil || key.check() != nil {
		return err
	}
	switch supplyErr := f.artifacts.supply(ctx, keeper, key); sdk.CodeOf(supplyErr) {
	case "":
		return f.Compute.Fetch(ctx, artifact, progress)
	case sdk.CodeNotFound, sdk.CodeUnsupported:
		return err // the driver's error about the source is more useful
	default:
		// An unreachable node may have it, so the failure is not permanent.
		return sdk.Unavailable(importEvery/2, "%w; and from elsewhere: %w", err, supplyErr)
	}
}

// elsewhere reports whether another node may have an artifact after this error.
func elsewhere(err error) bool {
	code := sdk.CodeOf(err)
	return code == sdk.CodeNotFound || code == sdk.CodeUnavailable
}

// supply imports an artifact into a driver; NotFound if no node and no backup has it.
func (x *Exchange) supply(ctx context.Context, keeper sdk.ArtifactKeeper, key artifactKey) error {
	if err := x.importKept(ctx, keeper, key); err == nil || ctx.Err() != nil {
		return err
	} else if sdk.CodeOf(err) != sdk.CodeNotFound {
		x.log.Warn("an artifact of the restored snapshot cannot be imported", "driver", key.driver,
			"artifact", key.digest, "error", err)
	}
	use := func(r io.Reader) error { return keeper.ImportArtifact(ctx, string(key.digest), r) }
	err := x.fromOthers(ctx, key, use)
	hasOwnPart := key.driver == core.ImageDriver || x.hasGuests(key.driver)
	if err == nil || !hasOwnPart {
		return err
	}
	switch found, backupErr := x.ReadBackup(ctx, key.digest, use); {
	case found:
		x.log.Info("fetched from a backup", "driver", key.driver, "artifact", key.digest)
		return nil
	case backupErr != nil:
		return sdk.Unavailable(0, "%v; read the backups: %v", err, backupErr)
	}
	return err
}

func (x *Exchange) supplyTarget(ctx context.Context, target string, key artifactKey) error {
	keeper, err := x.keeper(key.driver, target)
	if err != nil {
		return err
	}
	return x.supply(ctx, keeper, key)
}

// fromOthers requests an artifact from one node after the other until use has read it. NotFound if all nodes have
// answered, and none has it.
func (x *Exchange) fromOthers(ctx context.Context, key artifactKey, use func(io.Reader) error) error {
	result := sdk.NotFound("no node of the cluster has artifact %s", key.digest)
	if x.Mesh == nil {
		return result
	}
	for _, node := range x.others(key.driver) {
		began := time.Now()
		err := x.fromNode(ctx, node, key, use)
		switch {
		case err == nil:
			x.log.Info("fetched from another node", "driver", key.driver, "artifact", key.digest, "node", node,
				"took", time.Since(began).Round(time.Millisecond))
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case sdk.CodeOf(err) != sdk.CodeNotFound && sdk.CodeOf(err) != sdk.CodeUnsupported:
			result = fmt.Errorf("node %s: %w", node, err)
		}
	}
	return result
}

// others returns the other members. Those that are ready and have the driver are first.
func (x *Exchange) others(driver string) []string {
	view := x.State.View()
	rank := map[string]int{}
	for name, member := range state.Members.All(view) {
		if name == x.Node || member.State == core.MemberRemoved {
			continue
		}
		rank[name] = 1
		node, _ := state.Nodes.Get(view, name)
		for _, t := range node.Targets {
			if t.Kind == core.DriverCompute && t.Driver == driver {
				rank[name] = 0
			}
		}
		if status, ok := state.NodeStatuses.Get(view, name); ok && status.State != core.NodeReady {
			rank[name] += 2
		}
	}
	names := make([]string, 0, len(rank))
	for name := range rank {
		names = append(names, name)
	}
	slices.SortFunc(names, func(x, y string) int {
		if d := rank[x] - rank[y]; d != 0 {
			return d
		}
		return strings.Compare(x, y)
	})
	return names
}
