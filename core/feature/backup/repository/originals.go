package repository

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// findOriginals adds the existing data that a change takes over. planned has the volumes as the change leaves them.
func (s *Service) findOriginals(ctx context.Context, c *drill.Change, planned map[string]core.Volume) error {
	view := s.State.View()
	c.Users = map[string][]string{}
	for name, svc := range state.Services.All(view) {
		revision, _ := state.Revisions.Get(view, core.RevisionID(name, svc.Active))
		for _, v := range revision.Spec.Volumes {
			if v.Source != "" {
				c.Users[v.Source] = append(c.Users[v.Source], name)
			}
		}
	}

	for _, d := range c.Set.Services {
		for _, v := range d.Spec.Volumes {
			vol := planned[v.ID(d.Name)]
			g := drill.Original{Volume: v.ID(d.Name), Source: v.Source, Node: vol.Node}
			switch {
			case d.Adopt[v.Name] != "" && vol.IsAdopting():
				g.Source, g.Node = vol.Adopts.Source, vol.Adopts.Node
			case v.Source == "" || v.ReadOnly || slices.Contains(c.Users[v.Source], d.Name):
				continue
			}

			if err := s.locate(ctx, view, &d, v, &g); err != nil {
				return fmt.Errorf("look for %s, the data of volume %s: %w", g.Source, g.Volume, err)
			}
			if g.Node != "" {
				c.Originals = append(c.Originals, g)
			}
		}
	}
	return nil
}

// locate finds the node of an original, this one if possible, and its directory here. No node may have it.
func (s *Service) locate(
	ctx context.Context, view *state.View, d *core.Declared, v core.VolumeSpec, g *drill.Original,
) (err error) {
	v.Source = g.Source
	compute, planned := d.Spec.Compute, g.Node
	g.Node = ""

	for _, target := range planning.ComputeTargets(view) {
		isItsTarget := target.Driver == compute.Driver && target.Name == cmp.Or(compute.Target, target.Name)
		if !isItsTarget || target.Node != cmp.Or(planned, target.Node) || target.Violation(d.Spec.Constraints) != "" {
			continue
		}

		found, failure := s.Artifacts.FindData(ctx, target.Node, volumedir.Query{
			Service: d.Name, Project: d.Spec.Project, Driver: compute.Driver, Target: target.Name, Volume: v,
		})
		switch {
		case failure != nil:
			err = failure
		case found.Refusal != "":
			err = core.Errorf(core.CodeInvalid, "%s", found.Refusal)
		case found.Source == "":
		case target.Node == s.Node.Node:
			g.Node, g.Dir = target.Node, found.Dir
			return nil
		default:
			g.Node = target.Node
		}
	}

	if g.Node != "" {
		return nil
	}
	return err
}
