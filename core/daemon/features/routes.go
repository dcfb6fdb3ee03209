package features

import (
	"slices"

	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/server/deployapi"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

// API has the parts that the handlers of the API call. Routes calls none of them, so the zero value is sufficient for
// the OpenAPI document.
type API struct {
	State *state.State

	// The engine and the cluster.
	Environments deployapi.EnvironmentCommands

	// Patching, policies, certificates and scaling.
	SBOMs        *sbom.Importer
	Advisories   *advisories.Library
	Certificates *acme.Feature
	Scaling      scaling.API

	// Backup, volumes, Git sources and the audit log.
}

// Routes returns all operations of the API.
func Routes(a API) []route.Route {
	return slices.Concat(
		// The engine and the cluster.
		deployapi.Environments{State: a.State, Commands: a.Environments}.Routes(),

		// Patching, policies, certificates and scaling.
		a.SBOMs.Routes(),
		a.Advisories.Routes(),
		a.Certificates.Routes(),
		a.Scaling.Routes(),

		// Backup, volumes, Git sources and the audit log.
	)
}
