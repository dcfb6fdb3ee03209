package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
)

// openSettings reads the directory of -settings; nil: there is none.
func (s *session) openSettings() (*configurer, error) {
	if s.c.IsSet("settings") {
		r := &configurer{session: s}
		err := r.openDirectory(s.c.String("settings"), true)
		return r, err
	}
	if s.c.IsSet("driver") {
		return nil, ui.Usage("-driver needs -settings DIR")
	}
	return nil, nil
}

// checkNewDir refuses a new directory for an existing cluster. It would lack the settings of the members, and the next
// configure would take those from them.
func (r *configurer) checkNewDir(machines []*machine) error {
	if r.isNewDir && slices.ContainsFunc(machines, func(m *machine) bool { return m.membership != nil }) {
		return refuseEmpty(r.dir.Path, r.dir.Path)
	}
	return nil
}

// planSettings gives the new machines of a plan their configuration from a directory.
func (r *configurer) planSettings(ctx context.Context, plan *upPlan) (err error) {
	var member settings.Settings // of the first one, for the values that only the machines have
	for i := range plan.Nodes {
		p := &plan.Nodes[i]
		n := &nodeChange{machine: p.machine, Node: settings.Node{Name: p.Node, IsVoter: p.Role == core.RoleVoter}}
		r.nodes = append(r.nodes, n)

		if i == 0 && n.membership != nil {
			first, err := r.readNode(ctx, n.machine)
			if err != nil {
				return err
			}
			member = first.Current
		}
		if n.membership != nil {
			continue
		}

		if err := r.addSteps(ctx, p); err != nil {
			return err
		}
		p.change = n
		if err := r.planNewNode(p, plan.Cluster, member); err != nil {
			return err
		}
	}

	r.mask, err = r.readMask(ctx, machinesOf(r.nodes))
	if err != nil {
		return err
	}
	return r.dir.CheckNodes(append(namesOf(machinesOf(r.nodes)), r.unlisted()...))
}

// addSteps lets a new machine validate and write its file, also if an earlier run has written one.
func (r *configurer) addSteps(ctx context.Context, p *nodePlan) error {
	if !slices.Contains(p.Steps, stepConfigure) {
		n, err := r.readNode(ctx, p.machine)
		if err != nil {
			return err
		}
		if !r.dir.HasSeen(n.Node) {
			return fmt.Errorf("%s: %s was not written from %s, so it is not replaced; move it away, or leave out -settings",
				p.SSH, configFile, r.dir.Path)
		}
	}

	p.Steps = slices.DeleteFunc(slices.Clone(allSteps), func(s step) bool {
		return s != stepValidate && s != stepConfigure && !slices.Contains(p.Steps, s)
	})
	return nil
}

func (r *configurer) planNewNode(p *nodePlan, cluster string, member settings.Settings) error {
	n := p.change
	defaults, err := settings.Parse(configFile, []byte(renderConfig(n.machine, cluster, p.Address)))
	if err != nil {
		return err
	}
	if err := r.dir.Add(n.Node, defaults); err != nil {
		return err
	}

	if n.isWitness {
		if err := r.dir.RemoveTargets(n.Node); err != nil {
			return err
		}
	}

	wanted, err := r.dir.For(settings.Node{Name: n.Name, IsVoter: n.IsVoter, Current: member})
	if err != nil {
		return err
	}
	n.want(wanted)

	config, err := parseConfig(n.wantedText)
	switch {
	case err != nil:
		return fmt.Errorf("the settings of %s for %s: %w", r.dir.Path, n.Name, err)
	case config.node != "" && config.node != n.Name:
		return fmt.Errorf("%s gives %s the name %q; change its host name instead", r.dir.Path, n.Name, config.node)
	case config.cluster != "" && config.cluster != cluster:
		return fmt.Errorf("%s is for the cluster %q, not %q; -name names a new cluster", r.dir.Path, config.cluster, cluster)
	case n.hasStore && config.dataDir != n.config.dataDir:
		return fmt.Errorf("%s has another data_dir than %s, where %s has its data", r.dir.Path, n.config.dataDir, n.Name)
	}
	n.config, p.Address = config, config.address
	return nil
}

func (r *configurer) validateNew(ctx context.Context, n *nodeChange) error {
	_, err := r.shell.Run(ctx, n.destination,
		remote.Script{Title: "-settings needs a newer package", Text: `instard -h | grep -q '^ *try '`})
	if err != nil {
		return err
	}
	return r.validateAll(ctx, []*nodeChange{n})
}

// configureNew writes the configuration of a new machine, and adds its file to the directory.
func (r *configurer) configureNew(ctx context.Context, n *nodeChange) error {
	if err := r.dir.Save(); err != nil {
		return err
	}
	if err := r.writeConfig(ctx, n.machine, n.wantedText); err != nil {
		return err
	}

	written, err := r.readNode(ctx, n.machine)
	if err != nil {
		return err
	}
	r.dir.NoteSeen(written.Node, r.mask)
	return r.dir.Save()
}
