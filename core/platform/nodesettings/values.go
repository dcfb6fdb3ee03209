package nodesettings

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
)

// Value is one setting. It may be a credential: only the result of Show may leave the machine.
type Value struct {
	Name   string // of the attribute; empty: this says that a block exists
	JSON   json.RawMessage
	Driver string // KIND/NAME if it is in the block of a target
}

// Values has settings by path, such as compute.process.local.allowed_users.
type Values map[string]Value

// OfTarget returns the attributes of a target's configuration, by name.
func OfTarget(kind core.DriverKind, driver string, config json.RawMessage) Values {
	var attributes map[string]json.RawMessage
	_ = json.Unmarshal(config, &attributes) // it may be empty

	values := Values{}
	for name, value := range attributes {
		values[name] = Value{Name: name, JSON: value, Driver: string(kind) + "/" + driver}
	}
	return values
}

// Show returns the value as text, without credentials. An attribute that none of the drivers describes is masked.
func (v Value) Show(drivers []core.Driver) string {
	text, _ := v.mask(drivers)
	return text
}

// DiffShown returns the changes of the paths for which differs is true, in their order.
func DiffShown(before, after map[string]string, differs func(path string) bool) (changes []core.SettingChange) {
	paths := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(paths)

	for _, path := range slices.Compact(paths) {
		if differs(path) {
			changes = append(changes, core.SettingChange{Path: path, Before: before[path], After: after[path]})
		}
	}
	return changes
}

// Show returns all values as text, without credentials.
func (all Values) Show(drivers []core.Driver) map[string]string {
	shown := make(map[string]string, len(all))
	for path, v := range all {
		shown[path] = v.Show(drivers)
	}
	return shown
}

// Secrets returns the texts that Show leaves out, the longest first.
func (all Values) Secrets(drivers []core.Driver) (secrets []string) {
	for _, v := range all {
		_, hidden := v.mask(drivers)
		secrets = append(secrets, hidden...)
	}
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	return slices.Compact(secrets)
}
