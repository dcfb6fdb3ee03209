package planning

import (
	"context"

	"github.com/instarhq/instar/core"
)

// Artifacts has the artifacts that plans have pinned. It is not safe for concurrent use.
type Artifacts map[ArtifactKey]PinnedArtifact

// ArtifactKey is an artifact as it is declared for a target.
type ArtifactKey struct {
	Driver, Target string
	Artifact       core.Artifact
}

// PinnedArtifact is an artifact with its digest, and with the warnings of its driver.
type PinnedArtifact struct {
	Artifact core.Artifact
	Warnings []string
}

type artifactsKey struct{}

// WithArtifacts makes plans use the artifacts that are known, and add those that they pin.
func WithArtifacts(ctx context.Context, known Artifacts) context.Context {
	return context.WithValue(ctx, artifactsKey{}, known)
}

// ArtifactsOf returns the artifacts of WithArtifacts, or else an empty set.
func ArtifactsOf(ctx context.Context) Artifacts {
	if known, is := ctx.Value(artifactsKey{}).(Artifacts); is {
		return known
	}
	return Artifacts{}
}
