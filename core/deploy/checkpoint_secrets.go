package deploy

import (
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// replaceDestroyedValues gives the services of an earlier set the current value of each secret whose value has been destroyed since.
func replaceDestroyedValues(r state.Reader, set *core.Set) (replaced []core.ReplacedValue, err error) {
	for i := range set.Services {
		d := &set.Services[i]
		for j := range d.Spec.Secrets {
			pin := &d.Spec.Secrets[j]
			if then, exists := state.SecretValues.Get(r, core.SecretValueID(pin.Name, pin.Number)); exists && then.Destroyed.IsZero() {
				continue
			}
			secret, _ := state.Secrets.Get(r, pin.Name)
			current, exists := state.SecretValues.Get(r, core.SecretValueID(pin.Name, secret.Value))
			if !exists {
				return nil, core.Errorf(core.CodeNotFound, "service %q used the secret %q then, which has no value any more", d.Name, pin.Name).
					WithObject(core.KindSecret, pin.Name).WithHint("set it first: instar secret set %s -service %s < FILE", pin.Name, d.Name)
			}
			replaced = append(replaced, core.ReplacedValue{Service: d.Name, Secret: pin.Name, Destroyed: pin.Number, Current: current.Number})
			pin.Number, pin.ID = current.Number, current.ID
		}
	}
	return replaced, nil
}

// errDestroyedValues refuses a return whose caller has not accepted the current values of secrets.
func errDestroyedValues(replaced []core.ReplacedValue) error {
	parts := make([]string, len(replaced))
	for i, v := range replaced {
		parts[i] = fmt.Sprintf("service %q used value %d of secret %q", v.Service, v.Destroyed, v.Secret)
	}
	return core.Errorf(core.CodeConflict, "values of secrets have been destroyed since: %s", strings.Join(parts, "; ")).
		WithObject(core.KindSecret, replaced[0].Secret).
		WithHint("`instar checkpoint restore` offers the current values instead; in the API, set current_secrets")
}
