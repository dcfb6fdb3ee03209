package outside

import (
	"cmp"
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Hostnames returns the host name under which each service has written its data, if one is known.
func (n Nodes) Hostnames(ctx context.Context, services []core.Declared) (map[string]string, error) {
	names := map[string]string{}
	for i := range services {
		d := &services[i]
		name, err := n.currentHostname(ctx, d)
		if err != nil {
			return nil, err
		}
		if name == "" {
			name = n.formerHostname(ctx, d)
		}
		if name != "" {
			names[d.Name] = name
		}
	}
	return names, nil
}

// currentHostname returns that of the instance that serves.
func (n Nodes) currentHostname(ctx context.Context, d *core.Declared) (string, error) {
	svc, _ := state.Services.Get(n.Reader, d.Name)
	for id, inst := range state.Instances.By(n.Reader, state.ByService, d.Name) {
		if inst.Revision != svc.Active || inst.Waits {
			continue
		}

		for _, a := range n.Ask(ctx, d, volumedir.Query{FindsHostname: true, Instance: id}, inst.Node) {
			if a.Err != nil && len(d.Spec.Volumes) > 0 {
				return "", refuse(d.Name, "the host name under which service %q keeps its data is unknown: %v", d.Name, a.Err).
					WithHint("try again when node %s answers, or give the service a hostname", a.Node)
			}
			if a.Hostname != "" {
				return a.Hostname, nil
			}
		}
	}
	return "", nil
}

// formerHostname returns that of the container that has written to the volumes. The plan names the nodes that do not
// answer.
func (n Nodes) formerHostname(ctx context.Context, d *core.Declared) (remembered string) {
	for _, v := range d.Spec.Volumes {
		vol, _ := state.Volumes.Get(n.Reader, v.ID(d.Name))
		only := vol.Node
		if !vol.Exists() || vol.IsAdopting() {
			v.Source, only = cmp.Or(v.Source, d.Adopt[v.Name]), ""
		}
		if v.ReadOnly || v.Source == "" && only == "" {
			continue
		}

		for _, a := range n.Ask(ctx, d, volumedir.Query{FindsHostname: true, Volume: v}, only) {
			if !a.MayRun {
				continue
			}
			if a.Hostname != "" {
				return a.Hostname
			}
			remembered = cmp.Or(remembered, a.LastHostname)
		}
	}
	return remembered
}
