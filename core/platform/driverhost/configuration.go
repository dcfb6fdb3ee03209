package driverhost

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// The configuration of a target has the defaults of one version of its driver, and a process may run another one. The
// rule: a process gets what its own schema knows. An attribute that it does not know is left out if it has its default
// value. With another value it was set on purpose and must not be ignored, so the process must be replaced.

// fit returns a configuration as the process of s gets it. unknown has the attributes that were set and that the
// process does not know, sorted. They stay in the configuration, so that the process refuses it.
func (t *target) fit(
	ctx context.Context, s *session, config json.RawMessage,
) (fitted json.RawMessage, unknown []string) {
	var values map[string]json.RawMessage
	if json.Unmarshal(config, &values) != nil {
		return config, nil // it is empty, or the driver reports the mistake
	}
	unknown = slices.DeleteFunc(slices.Sorted(maps.Keys(values)), func(name string) bool {
		_, isKnown := s.desc.Target.Attribute(name)
		return isKnown
	})
	if len(unknown) == 0 {
		return config, nil
	}
	others := t.otherAttributes(ctx)
	unknown = slices.DeleteFunc(unknown, func(name string) bool {
		isDefault := slices.ContainsFunc(others, func(a core.Attribute) bool {
			return a.Name == name && hasDefault(&a, values[name])
		})
		if isDefault {
			delete(values, name)
		}
		return isDefault
	})
	fitted, err := json.Marshal(values)
	if err != nil {
		return config, unknown
	}
	return fitted, unknown
}

// otherAttributes returns the attributes of the versions whose defaults a configuration may have: the installed binary,
// and the processes that the target has had. A new version may have removed an attribute.
func (t *target) otherAttributes(ctx context.Context) []core.Attribute {
	t.mu.Lock()
	attributes := slices.Clone(t.attributes)
	t.mu.Unlock()
	if installed, err := t.host.describe(ctx, file{kind: t.key.kind, name: t.key.driver}); err == nil {
		attributes = append(attributes, installed.Target...)
	}
	return attributes
}

// rememberAttributes records the attributes of a process for otherAttributes. t.mu must be held.
func (t *target) rememberAttributes(s *session) {
	for _, a := range s.public.Target {
		if !slices.ContainsFunc(t.attributes, func(known core.Attribute) bool { return known.Name == a.Name }) {
			t.attributes = append(t.attributes, a)
		}
	}
}

// hasDefault reports whether a value is the default of an attribute, or null.
func hasDefault(a *core.Attribute, value json.RawMessage) bool {
	var given, fallback any
	if json.Unmarshal(value, &given) != nil {
		return false
	}
	return given == nil || json.Unmarshal(a.Default, &fallback) == nil && reflect.DeepEqual(given, fallback)
}

// digestSettings returns a short digest of a configuration. It leaves out sensitive attributes, and those with their
// default, which depends on the version of the driver.
func digestSettings(schema []core.Attribute, config json.RawMessage) string {
	var values map[string]json.RawMessage
	_ = json.Unmarshal(config, &values) // it may be empty

	set := map[string]json.RawMessage{}
	for i := range schema {
		a := &schema[i]
		if value, has := values[a.Name]; has && !a.Sensitive && !hasDefault(a, value) {
			set[a.Name] = value
		}
	}

	text, _ := json.Marshal(set) // its values were parsed
	return fmt.Sprintf("%.6x", sha256.Sum256(text))
}

// send configures a process. Every configuration takes this way.
func (t *target) send(ctx context.Context, s *session, config json.RawMessage) error {
	fitted, unknown := t.fit(ctx, s, config)
	err := s.configure(ctx, t.request(fitted))
	t.mu.Lock()
	outdated := t.outdated
	t.mu.Unlock()
	if err == nil || len(unknown) == 0 || outdated == "" || s.digest == t.binary() {
		return err
	}
	return fmt.Errorf("the running process does not know %s, and the %s: %w",
		strings.Join(unknown, ", "), strings.TrimPrefix(outdated, "the "), err)
}

// replaceUnfit replaces a process that does not know an attribute of the desired configuration, if another binary is
// installed. It does not wait for the next check of the binary, because the target would be unhealthy until then. Its
// results are those of upgraded.
func (t *target) replaceUnfit(ctx context.Context, s *session) (*session, error) {
	config, _ := t.wanted()
	if _, unknown := t.fit(ctx, s, config); len(unknown) == 0 {
		return s, nil
	}
	return t.upgraded(ctx, s)
}
