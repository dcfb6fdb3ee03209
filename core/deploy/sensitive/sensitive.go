// Package sensitive keeps the values of drivers' sensitive attributes out of the log. The log cannot mask them: its
// proofs cover each byte of a revision.
package sensitive

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// setting is a sensitive attribute that does not have its default.
type setting struct {
	kind                core.DriverKind
	driver, name, value string
}

// Check refuses a sensitive value in plain text, unless a revision of the service has it already. It also refuses
// secrets that the compute driver cannot give to its instances.
func Check(r state.Reader, service string, spec *core.Spec, canGiveSecrets bool) error {
	if spec.GivesSecrets() && !canGiveSecrets {
		return core.Errorf(core.CodeUnsupported, "service %q uses secrets, and its compute driver %s does not support "+
			"them on every node", service, spec.Compute.Driver).WithObject(core.KindService, service).
			WithHint("`instar driver list` shows the drivers with the capability %q", sdk.CapSecrets)
	}

	for _, s := range settingsOf(r, spec) {
		var value any
		_ = json.Unmarshal([]byte(s.value), &value) // it was parsed

		switch {
		case s.kind == core.DriverCompute && hasOnlySecrets(value):
			if err := state.CheckLevel(r, "a secret in a compute block", core.LevelVerified); err != nil {
				return err
			}
		case !isStored(r, service, s):
			return refuse(service, s)
		}
	}
	return nil
}

func refuse(service string, s setting) error {
	err := core.Errorf(core.CodeInvalid, "service %q: %s of the driver %s is sensitive, and every viewer could read "+
		"this value in the audit log", service, s.name, s.driver).WithObject(core.KindService, service)
	if s.kind == core.DriverTraffic {
		return err.WithHint("remove it from the route; the driver must take credentials from its target")
	}
	return err.WithHint("write secret.NAME for each text, and run: instar secret set NAME -service %s < FILE", service)
}

func isStored(r state.Reader, service string, s setting) bool {
	for _, revision := range state.Revisions.By(r, state.ByService, service) {
		if slices.Contains(settingsOf(r, &revision.Spec), s) {
			return true
		}
	}
	return false
}

func settingsOf(r state.Reader, spec *core.Spec) (all []setting) {
	add := func(kind core.DriverKind, name string, config json.RawMessage) {
		var values map[string]json.RawMessage
		_ = json.Unmarshal(config, &values) // it may be empty

		driver, _ := state.DriverOf(r, kind, name)
		for _, a := range driver.Workload {
			value := values[a.Name]
			isEmpty := slices.Contains([]string{"", `""`, "[]", "{}"}, string(value))
			if a.Sensitive && !isEmpty && !bytes.Equal(value, a.Default) {
				all = append(all, setting{kind, name, a.Name, string(value)})
			}
		}
	}

	add(core.DriverCompute, spec.Compute.Driver, spec.Compute.Config)
	for _, route := range spec.Routes {
		add(core.DriverTraffic, route.Driver, route.Config)
	}
	return all
}

// hasOnlySecrets reports whether each part of a value is a text with a secret.
func hasOnlySecrets(value any) bool {
	switch v := value.(type) {
	case string:
		return sdk.NamesSecret(v)
	case []any:
		return !slices.ContainsFunc(v, func(part any) bool { return !hasOnlySecrets(part) })
	case map[string]any:
		return hasOnlySecrets(slices.Collect(maps.Values(v)))
	}
	return value == nil
}

// Rename makes the variables and the compute block of a spec use another secret.
func Rename(s *core.Spec, from, to string) {
	rename := strings.NewReplacer(core.SecretPlaceholder(from), core.SecretPlaceholder(to)).Replace
	for key, value := range s.Env {
		s.Env[key] = rename(value)
	}
	s.Compute.Config = json.RawMessage(rename(string(s.Compute.Config)))
}
