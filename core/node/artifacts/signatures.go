package artifacts

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/signature"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/sdk"
)

const (
	signaturesPath  = "/rpc/v1/signatures" // of an artifact whose source is on this node
	signaturesLimit = 30 * time.Second     // timeout for finding signatures on another node

	// Limits for the signatures of an artifact, because others may write to its registry.
	maxSignatures     = 100
	maxSignatureBytes = 8 << 10
)

// Signatures implements deploy.Drivers: it finds the signatures of a pinned artifact at its source. If the
// source is not on this node, the node that has received the client's request does it.
func (x *Exchange) Signatures(
	ctx context.Context, compute core.Compute, artifact core.Artifact,
) ([]core.Signature, error) {
	asker := askerOf(ctx, x.State.View(), artifact)
	askAt := func(node string) (found []core.Signature, err error) {
		ctx, cancel := context.WithTimeout(ctx, signaturesLimit)
		defer cancel()
		err = x.ask(ctx, node, signaturesPath, resolveRequest{compute, artifact, asker}, &found)
		return x.believable(node, found), err
	}
	driver, err := x.Host.Compute(compute.Driver, compute.Target)
	if err != nil {
		return delegate(ctx, x, compute, askAt)
	}

	found, err := asker.signatures(ctx, x.DataDir, driver, artifact)
	if from := identity.CallerOf(ctx).Via; sdk.CodeOf(err) == sdk.CodeNotFound && from != "" && from != x.Node {
		if there, askErr := askAt(from); askErr == nil {
			return there, nil
		}
	}
	return found, driverhost.Error(err)
}

// believable removes the signatures that rest on the word of a worker. With a false origin, a worker could give any
// artifact the signature of another one.
func (x *Exchange) believable(node string, found []core.Signature) []core.Signature {
	return slices.DeleteFunc(found, func(s core.Signature) bool { return s.Origin != "" && !x.isVoter(node) })
}

func (a asker) signatures(
	ctx context.Context, dataDir string, driver sdk.Compute, artifact core.Artifact,
) ([]core.Signature, error) {
	ctx, _ = sdk.WithSourceRule(ctx, sdk.SourceRule{Private: []string{dataDir}, Public: a.Public, Held: a.Held})
	return findSignatures(ctx, driver, artifact)
}

func findSignatures(ctx context.Context, driver sdk.Compute, artifact core.Artifact) ([]core.Signature, error) {
	finder, ok := driver.(sdk.EvidenceFinder)
	if !ok {
		return nil, sdk.Unsupported("the driver does not look for signatures")
	}
	description, err := driver.Describe(ctx)
	if err != nil {
		return nil, err
	}
	hasOrigins := slices.Contains(description.Capabilities, sdk.CapOrigins)

	var found []core.Signature
	err = finder.FindEvidence(ctx, driverhost.Artifact(artifact), []sdk.EvidenceKind{sdk.EvidenceSignature},
		func(e sdk.Evidence) error {
			for _, s := range signature.Read(&e) {
				if hasOrigins && e.Digest != string(artifact.Digest) {
					s.Origin = core.Digest(e.Digest)
				}
				if len(found) < maxSignatures && len(s.Payload)+len(s.Value) <= maxSignatureBytes {
					found = append(found, s)
				}
			}
			return nil
		})
	return found, err
}

func (x *Exchange) signaturesFor(
	ctx context.Context, driver sdk.Compute, asked resolveRequest,
) ([]core.Signature, error) {
	return asked.Asker.signatures(ctx, x.DataDir, driver, asked.Artifact)
}
