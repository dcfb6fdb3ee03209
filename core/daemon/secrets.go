package daemon

import (
	"context"

	"github.com/instarhq/instar/core/cluster/secrets"
)

// startSecrets starts to keep the keys of secrets, and to give members the values for their instances.
func (d *Daemon) startSecrets(context.Context) (err error) {
	config := secrets.Config{
		Node: d.cfg.Node, DataDir: d.cfg.DataDir, State: d.state, Current: d.current, Now: d.clock.Now, Logger: d.log,
	}
	if d.member != nil {
		config.Mesh, config.Members = d.mesh, voters{d}
	}
	d.secrets, err = secrets.New(config)
	if err != nil {
		return err
	}
	if d.member != nil {
		d.member.cluster.BeforePromotion(d.secrets.HandOver)
	}
	d.background("secrets", d.secrets.Run)
	return nil
}

// voters provides the cluster's voters for package secrets.
type voters struct{ daemon *Daemon }

// Voters implements secrets.Members.
func (v voters) Voters() ([]string, error) {
	servers, err := raftMembers{v.daemon.store}.Servers()
	var names []string
	for _, s := range servers {
		if s.Voter {
			names = append(names, s.Node)
		}
	}
	return names, err
}

// IsVoter implements secrets.Members.
func (v voters) IsVoter(node string) bool { return v.daemon.member.cluster.IsVoter(node) }
