package features

import (
	"slices"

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

	// Backup, volumes, Git sources and the audit log.
}

// Routes returns all operations of the API.
func Routes(a API) []route.Route {
	return slices.Concat(
		// The engine and the cluster.
		deployapi.Environments{State: a.State, Commands: a.Environments}.Routes(),

		// Patching, policies, certificates and scaling.

		// Backup, volumes, Git sources and the audit log.
	)
}
