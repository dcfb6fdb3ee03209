package artifacts

import (
	"context"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

const (
	resolvePath  = "/rpc/v1/resolve"           // pins an artifact whose source is on this node
	versionsPath = "/rpc/v1/artifact-versions" // lists the versions of an artifact
	resolveLimit = 10 * time.Minute            // timeout for pinning an artifact on another node
	maxResolve   = int64(64 << 10)             // maximum request size in bytes
	maxAnswer    = int64(2 << 20)              // maximum response size in bytes, with signatures
)

// Resolve implements deploy.Drivers: it pins an artifact with this node's drivers. If the source is not on this
// node, the node that has received the client's request pins it, or any node that has the image.
func (x *Exchange) Resolve(ctx context.Context, compute core.Compute, artifact core.Artifact) (core.Artifact, error) {
	asker := askerOf(ctx, x.State.View(), artifact)
	driver, err := x.Host.Compute(compute.Driver, compute.Target)
	if err != nil {
		return delegate(ctx, x, compute, func(node string) (core.Artifact, error) {
			return x.resolveAt(ctx, node, compute, artifact, asker)
		})
	}

	pinned, err := asker.pin(ctx, x.DataDir, driver, artifact)
	x.notePinned(compute.Driver, pinned.Digest)
	if from := identity.CallerOf(ctx).Via; sdk.CodeOf(err) == sdk.CodeNotFound && from != "" {
		if there, askErr := x.resolveAt(ctx, from, compute, artifact, asker); askErr == nil {
			return there, nil
		}
	}
	if sdk.CodeOf(err) == sdk.CodeNotFound && artifact.IsReference() && x.hasImages(compute.Driver) {
		return x.searchImage(ctx, compute, artifact, asker, driverhost.Error(err))
	}
	return pinned, driverhost.Error(err)
}

// Versions implements patching.Artifacts: it returns the available versions of an artifact.
func (x *Exchange) Versions(ctx context.Context, compute core.Compute, source string) ([]string, error) {
	asked := resolveRequest{Compute: compute, Artifact: core.Artifact{Source: source}}
	if driver, err := x.Host.Compute(compute.Driver, compute.Target); err == nil {
		return listVersions(ctx, driver, asked)
	}

	return delegate(ctx, x, compute, func(node string) (versions []string, err error) {
		ctx, cancel := context.WithTimeout(ctx, resolveLimit)
		defer cancel()
		err = x.ask(ctx, node, versionsPath, asked, &versions)
		return versions, err
	})
}

func listVersions(ctx context.Context, driver sdk.Compute, asked resolveRequest) ([]string, error) {
	lister, ok := driver.(sdk.VersionLister)
	if !ok {
		return nil, core.Errorf(core.CodeUnsupported, "the driver %s does not list versions", asked.Compute.Driver)
	}
	versions, err := lister.ListVersions(ctx, asked.Artifact.Source)
	return versions, driverhost.Error(err)
}

// asker describes the client that has named the source of an artifact. It is a part of the request to the node that
// reads the source.
type asker struct {
	// the client is not an administrator of the machine, so only files that all users can read are allowed
	Public bool `json:"public,omitempty"`
	Held   bool `json:"held,omitempty"` // already has an artifact with this checksum
}

// askerOf describes the client of a request. Held is true if a service that the client may change has had the artifact
// in any revision.
func askerOf(ctx context.Context, view *state.View, artifact core.Artifact) asker {
	caller := identity.CallerOf(ctx)
	if caller.IsLocalAdmin() {
		return asker{}
	}
	a := asker{Public: true}
	if artifact.Checksum == "" {
		return a
	}
	for _, revision := range state.Revisions.All(view) {
		if strings.EqualFold(string(revision.Spec.Artifact.Digest), artifact.Checksum) && caller.MayChange(revision.Service) {
			a.Held = true
			break
		}
	}
	return a
}

// pin lets a driver of this node pin an artifact. Files in the data directory are refused for all clients.
func (a asker) pin(
	ctx context.Context, dataDir string, driver sdk.Compute, artifact core.Artifact,
) (core.Artifact, error) {
	ctx, ruled := sdk.WithSourceRule(ctx, sdk.SourceRule{Private: []string{dataDir}, Public: a.Public, Held: a.Held})
	pinned, err := driver.Resolve(ctx, driverhost.Artifact(artifact))
	if err != nil {
		return core.Artifact{}, err
	}
	if err := a.check(artifact, ruled()); err != nil {
		return core.Artifact{}, err
	}
	return driverhost.CoreArtifact(pinned), nil
}

// check refuses a path that the client may not read, after the driver has read it.
func (a asker) check(artifact core.Artifact, ruled bool) error {
	if !a.Public || ruled || !strings.HasPrefix(artifact.Source, "/") && !strings.HasPrefix(artifact.Source, "file:") {
		return nil
	}
	return core.Errorf(core.CodeDenied,
		"the driver cannot tell which files every user of the node may read, so only an administrator at the node's "+
			"socket can deploy %s",
		artifact.Source).WithHint("apply there, use a URL, or update the driver")
}

// resolveRequest is a request to pin an artifact. The answer has the artifact with its digest.
type resolveRequest struct {
	Compute  core.Compute  `json:"compute"`
	Artifact core.Artifact `json:"artifact"`
	Asker    asker         `json:"asker"`
}

// resolveAnswer also confirms that the node has checked the client, which older versions do not.
type resolveAnswer struct {
	core.Artifact
	Ruled    bool     `json:"ruled,omitempty"`
	Warnings []string `json:"warnings,omitempty"` // see sdk.Warn
}

// resolveAt pins an artifact on another member.
func (x *Exchange) resolveAt(
	ctx context.Context, node string, compute core.Compute, artifact core.Artifact, asker asker,
) (core.Artifact, error) {
	if x.Mesh == nil || node == x.Node {
		return core.Artifact{}, core.Errorf(core.CodeNotFound, "%s is not on node %s", artifact.Source, node)
	}
	ctx, cancel := context.WithTimeout(ctx, resolveLimit)
	defer cancel()
	var pinned resolveAnswer
	if err := x.ask(ctx, node, resolvePath, resolveRequest{compute, artifact, asker}, &pinned); err != nil {
		return core.Artifact{}, err
	}
	if err := asker.check(artifact, pinned.Ruled); err != nil {
		return core.Artifact{}, err
	}
	if err := (artifactKey{compute.Driver, pinned.Digest}).check(); err != nil {
		return core.Artifact{}, err
	}
	for _, warning := range pinned.Warnings {
		sdk.Warn(ctx, "%s", warning)
	}
	artifact.Digest = pinned.Digest // all other fields are as declared
	return artifact, nil
}

func (x *Exchange) resolveFor(ctx context.Context, driver sdk.Compute, asked resolveRequest) (resolveAnswer, error) {
	ctx, warnings := sdk.WithWarnings(ctx)
	pinned, err := asked.Asker.pin(ctx, x.DataDir, driver, asked.Artifact)
	x.notePinned(asked.Compute.Driver, pinned.Digest)
	return resolveAnswer{pinned, true, warnings()}, err
}
