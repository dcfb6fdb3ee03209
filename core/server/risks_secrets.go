package server

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// outdatedSecretRisks returns a risk for each service that serves an older value of a secret than the newest.
func outdatedSecretRisks(v *state.View) []core.Risk {
	var out []core.Risk
	for _, use := range deploy.OutdatedSecrets(v) {
		severity := core.SeverityWarning
		hint := fmt.Sprintf("apply the service, or set the same value again: instar secret set %s < FILE", use.Secret)
		if use.Rollout != "" {
			severity, hint = core.SeverityNotice, "a rollout of the newest value is in progress: instar rollout watch "+use.Rollout
		}
		out = append(out, risk(severity, hint, "service %s serves value %d of secret %s, but the newest is value %d",
			use.Service, use.Value, use.Secret, use.Newest))
	}
	return out
}
