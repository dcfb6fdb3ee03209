package patching

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
)

// Artifacts asks the drivers about the sources of artifacts.
type Artifacts interface {
	// Resolve pins an artifact: it returns it with its digest.
	Resolve(ctx context.Context, compute core.Compute, artifact core.Artifact) (core.Artifact, error)
	// Versions returns the tags that a source has.
	Versions(ctx context.Context, compute core.Compute, source string) ([]string, error)
}

// Feature has the commands, the loops and the routes of patching. All fields are required.
type Feature struct {
	Node       string // this node; a patch updates the leader's machine last
	State      *state.State
	Engine     *deploy.Engine
	Artifacts  Artifacts
	Deriver    Deriver
	SBOMs      *sbom.Importer
	Advisories *advisories.Library
	Now        func() time.Time
	Voters     func() ([]string, error) // the nodes that vote now
}

// Loops returns the loops over patches, over updates and over advisories.
func (f *Feature) Loops() []loop.Loop { return append(f.Advisories.Loops(), f.Loop(), f.UpdatesLoop()) }

// Routes returns the operations of the API on patches, vulnerabilities, SBOMs and advisories.
func (f *Feature) Routes() []route.Route {
	return slices.Concat(f.patchRoutes(), f.vulnerabilityRoutes(), f.SBOMs.Routes(), f.Advisories.Routes())
}
