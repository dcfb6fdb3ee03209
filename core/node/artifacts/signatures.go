package artifacts

import (
	"context"
	"encoding/json"
	"net/http"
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
	driver, err := x.Host.Compute(compute.Driver, compute.Target)
	if err != nil {
		return nil, err
	}
	asker := askerOf(ctx, x.State.View(), artifact)
	found, err := asker.signatures(ctx, x.DataDir, driver, artifact)
	if from := identity.CallerOf(ctx).Via; sdk.CodeOf(err) == sdk.CodeNotFound && from != "" && from != x.Node {
		ctx, cancel := context.WithTimeout(ctx, signaturesLimit)
		defer cancel()
		var there []core.Signature
		if x.ask(ctx, from, signaturesPath, resolveRequest{compute, artifact, asker}, &there) == nil {
			return there, nil
		}
	}
	return found, driverhost.Error(err)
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
	var found []core.Signature
	err := finder.FindEvidence(ctx, driverhost.Artifact(artifact), []sdk.EvidenceKind{sdk.EvidenceSignature},
		func(e sdk.Evidence) error {
			for _, s := range signature.Read(&e) {
				if len(found) < maxSignatures && len(s.Payload)+len(s.Value) <= maxSignatureBytes {
					found = append(found, s)
				}
			}
			return nil
		})
	return found, err
}

func (x *Exchange) signaturesFor(w http.ResponseWriter, r *http.Request) {
	var asked resolveRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxResolve)).Decode(&asked); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	driver, err := x.Host.Compute(asked.Compute.Driver, asked.Compute.Target)
	if err != nil {
		http.Error(w, err.Error(), statusMissing)
		return
	}
	found, err := asked.Asker.signatures(r.Context(), x.DataDir, driver, asked.Artifact)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(found) // fails only if the other node has disconnected
}
