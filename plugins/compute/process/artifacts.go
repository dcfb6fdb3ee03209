package process

import (
	"context"
	"io"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/sdk"
)

// Resolve pins an artifact. A service without an artifact runs a program of the node.
func (t *target) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	if a.Source == "" {
		if a.Checksum != "" {
			return sdk.Artifact{}, sdk.InvalidConfig("artifact.source", "an artifact with a checksum needs a source")
		}
		return a, nil
	}
	digest, err := t.store.Ingest(ctx, artifact.Ref{Source: a.Source, Checksum: a.Checksum}, nil)
	a.Digest = digest
	return a, err
}

// Fetch implements shell.Target.
func (t *target) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	if a == (sdk.Artifact{}) {
		return nil
	}
	var report artifact.Progress
	if progress != nil {
		report = func(done, total int64) { progress(sdk.FetchProgress{Done: done, Total: total}) }
	}
	if _, err := t.store.Tree(ctx, artifact.Ref(a), report); err != nil {
		return err
	}

	// An export removes a damaged blob, and the tree stays. Instances need only the tree, so a lost source is no error.
	_ = t.store.FetchBlob(ctx, artifact.Ref(a), report)
	return nil
}

// tree returns the tree of an instance's artifact, or the zero Tree if it has none.
func (t *target) tree(ctx context.Context, a sdk.Artifact) (artifact.Tree, error) {
	if a == (sdk.Artifact{}) {
		return artifact.Tree{}, nil
	}
	return t.store.Tree(ctx, artifact.Ref(a), nil)
}

// ExportArtifact implements sdk.ArtifactKeeper.
func (t *target) ExportArtifact(ctx context.Context, digest string, w io.Writer) error {
	return t.store.Export(ctx, digest, w)
}

// ImportArtifact implements sdk.ArtifactKeeper.
func (t *target) ImportArtifact(ctx context.Context, digest string, r io.Reader) error {
	return t.store.Import(ctx, digest, r)
}

// Prune implements shell.Target.
func (t *target) Prune(_ context.Context, keep []string) (int64, error) {
	if err := t.pruneDestroyed(); err != nil {
		return 0, err
	}
	// No instance may be created at the same time, because its tree would look unused.
	t.inUse.Lock()
	defer t.inUse.Unlock()
	var used []string
	for _, i := range t.all() {
		if i.rec.Tree != "" {
			used = append(used, i.rec.Tree)
		}
	}
	return t.store.Prune(keep, used)
}
