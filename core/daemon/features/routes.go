package features

import (
	"slices"

	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/backup"
	"github.com/instarhq/instar/core/feature/gitsource"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/feature/scaling"
	"github.com/instarhq/instar/core/feature/volumes"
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
	Patching     patching.Feature
	Policies     policies.Feature
	Certificates acme.Feature
	Scaling      scaling.API

	// Backup, volumes, Git sources and the audit log.
	Backup   backup.Feature
	Volumes  *volumes.Feature
	Sources  *gitsource.Feature
	AuditLog *auditlog.Feature
}

// Routes returns all operations of the API.
func Routes(a API) []route.Route {
	return slices.Concat(
		// The engine and the cluster.
		deployapi.Environments{State: a.State, Commands: a.Environments}.Routes(),

		// Patching, policies, certificates and scaling.
		a.Patching.Routes(),
		a.Policies.Routes(),
		a.Certificates.Routes(),
		a.Scaling.Routes(),

		// Backup, volumes, Git sources and the audit log.
		a.Backup.Routes(),
		a.Volumes.Routes(),
		a.Sources.Routes(),
		a.AuditLog.Routes(),
	)
}
