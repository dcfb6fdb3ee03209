package description

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// CacheDir returns the directory with the descriptions of all binaries that a node has accepted.
func CacheDir(stateDir string) string { return filepath.Join(stateDir, "descriptions") }

// Cached returns the readable descriptions of CacheDir.
func Cached(stateDir string) (all []core.Driver) {
	entries, _ := os.ReadDir(CacheDir(stateDir)) // a new node has none
	for _, e := range entries {
		var d core.Driver
		if durable.ReadJSON(filepath.Join(CacheDir(stateDir), e.Name()), &d) == nil {
			all = append(all, d)
		}
	}
	return all
}

// Join returns the attributes of all versions of one driver.
func Join(drivers []core.Driver, kind core.DriverKind, name string) (joined core.Driver) {
	for _, d := range drivers {
		if d.Kind == kind && d.Name == name {
			joined.Target, joined.Workload = append(joined.Target, d.Target...), append(joined.Workload, d.Workload...)
		}
	}
	return joined
}

// Fit returns a configuration without the defaults of other versions that a schema does not know. unknown has the
// attributes with another value, sorted. They were set on purpose, so they stay, and the driver refuses them.
func Fit(
	config json.RawMessage, schema sdk.Schema, others func() []core.Attribute,
) (fitted json.RawMessage, unknown []string) {
	var values map[string]json.RawMessage
	if json.Unmarshal(config, &values) != nil {
		return config, nil // it is empty, or the driver reports the mistake
	}
	unknown = slices.DeleteFunc(slices.Sorted(maps.Keys(values)), func(name string) bool {
		_, isKnown := schema.Attribute(name)
		return isKnown
	})
	if len(unknown) == 0 {
		return config, nil
	}

	for _, a := range others() {
		if i := slices.Index(unknown, a.Name); i >= 0 && HasDefault(&a, values[a.Name]) {
			delete(values, a.Name)
			unknown = slices.Delete(unknown, i, i+1)
		}
	}
	fitted, _ = json.Marshal(values) // they were parsed
	return fitted, unknown
}

// HasDefault reports whether a value is the default of an attribute, or null.
func HasDefault(a *core.Attribute, value json.RawMessage) bool {
	var given, fallback any
	if json.Unmarshal(value, &given) != nil {
		return false
	}
	return given == nil || json.Unmarshal(a.Default, &fallback) == nil && reflect.DeepEqual(given, fallback)
}

// Check returns InvalidConfig for a configuration that a schema does not allow.
func Check(schema sdk.Schema, config json.RawMessage) error {
	return sdk.Decode(schema, config, &struct{}{})
}
