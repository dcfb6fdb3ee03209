// Package description turns what a driver says of itself into the form that the cluster publishes. The client uses it,
// too, where there is no daemon yet.
package description

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// Driver converts a description; protocol is the version that was negotiated. Node, Path and SHA256 are
// left empty.
func Driver(d sdk.Description, protocol int) (core.Driver, error) {
	target, err := attributes(d.Target)
	if err != nil {
		return core.Driver{}, fmt.Errorf("target schema: %w", err)
	}
	workload, err := attributes(d.Workload)
	if err != nil {
		return core.Driver{}, fmt.Errorf("workload schema: %w", err)
	}
	var capabilities []string
	for _, c := range d.Capabilities {
		capabilities = append(capabilities, string(c))
	}
	return core.Driver{
		Format: core.Format, Name: d.Name, Kind: core.DriverKind(d.Kind), Version: d.Version, Scope: core.Scope(d.Scope),
		Protocol: protocol, Doc: d.Doc, Capabilities: capabilities, Target: target, Workload: workload,
		Guide: d.Guide,
	}, nil
}

func attributes(schema sdk.Schema) ([]core.Attribute, error) {
	out := make([]core.Attribute, 0, len(schema))
	for _, a := range schema {
		typ, err := ctyjson.MarshalType(a.Type)
		if err != nil {
			return nil, fmt.Errorf("attribute %q: type: %w", a.Name, err)
		}
		c := core.Attribute{Name: a.Name, Type: typ, Required: a.Required, Sensitive: a.Sensitive, Doc: a.Doc}
		c.InSandbox, c.AllowedBy = string(a.InSandbox), a.AllowedBy
		if a.Default != cty.NilVal {
			c.Default, err = ctyjson.Marshal(a.Default, a.Type)
			if err != nil {
				return nil, fmt.Errorf("attribute %q: default: %w", a.Name, err)
			}
		}
		out = append(out, c)
	}
	return out, nil
}

// Validate returns why the daemon cannot use a description.
func Validate(d sdk.Description) error {
	if d.Version == "" {
		return errors.New("its description has no version")
	}
	if d.Scope != sdk.ScopeNode && d.Scope != sdk.ScopeCluster {
		return fmt.Errorf("its description has scope %q: it is node or cluster", d.Scope)
	}
	if err := errors.Join(d.Target.Validate(), d.Workload.Validate()); err != nil {
		return fmt.Errorf("its description has a wrong schema: %w", err)
	}

	// The node publishes it together with its other observations.
	const maxBytes = core.MaxValueBytes / 2
	public, err := Driver(d, 0)
	if text, _ := json.Marshal(public); len(text) > maxBytes {
		return fmt.Errorf("its description has %d KiB, and the limit is %d KiB", len(text)>>10, maxBytes>>10)
	}
	return err
}
