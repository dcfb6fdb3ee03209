package telemetry

import "github.com/instarhq/instar/core/state"

var (
	secretSetAt = gauge("instar_secret_set_timestamp_seconds",
		"When the newest value of a secret was set; 0: it has none. From the leader only.", "secret")
	secretKept = gauge("instar_secret_values",
		"Values of a secret that are kept, so that a rollback can bring them back. From the leader only.", "secret")
)

// addSecrets adds the age and the number of the values of each secret.
func (o output) addSecrets(view *state.View) {
	for name, s := range state.Secrets.All(view) {
		if !s.Removed.IsZero() {
			continue
		}
		kept, at := 0, 0.0
		for _, v := range state.SecretValues.Prefix(view, name+"/") {
			if v.Destroyed.IsZero() {
				kept++
			}
			if v.Number == s.Value {
				at = float64(v.Created.Unix())
			}
		}
		o.add(secretKept, float64(kept), name)
		o.add(secretSetAt, at, name)
	}
}
