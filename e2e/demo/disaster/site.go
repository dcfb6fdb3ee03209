package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/node"
)

// The machines of a site, by their index. Those before spare are the cluster.
const (
	spare  = 3 // empty until the site is lost
	laptop = 4 // has the images, and no instard
)

const nodeConfig = `node { name = %q }
cluster {
  name   = "main"
  listen = "%s:4748"
}
compute "docker" "local" { endpoint = %q }
traffic "proxy" "local" {}
`

// site is a LAN without a way out, and its machines.
type site struct {
	bin, out string // the folders of the binaries and of the results
	dir      string // temporary
	lab      *lab.Lab
	machines []*machine.Machine
	cluster  *node.Cluster
}

// open starts the machines, and forms the cluster. Call close also after an error.
func (s *site) open(ctx context.Context) (err error) {
	s.dir, err = node.TempDir()
	if err != nil {
		return err
	}
	s.lab, err = lab.New(ctx, laptop+1)
	if err != nil {
		return err
	}

	for i := range laptop + 1 {
		m := machine.New(s.lab, i+1)
		s.machines = append(s.machines, m)
		if err := m.StartDocker(ctx); err != nil {
			return err
		}
	}

	s.cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: s.bin, Dir: s.dir, Voters: spare,
		Wrap: func(i int, command []string) []string { return s.machines[i-1].Wrap(command...) },
		Text: func(i int) string {
			m := s.machines[i-1]
			return fmt.Sprintf(nodeConfig, m.Name, s.lab.Address(i), m.Engine.Endpoint)
		},
	})
	return err
}

// close ends all machines, and keeps their logs.
func (s *site) close() (err error) {
	for _, m := range s.machines {
		err = errors.Join(err, m.Close())
	}
	if s.lab != nil {
		err = errors.Join(err, s.lab.Close())
	}

	if s.cluster != nil {
		for _, n := range s.cluster.Nodes {
			err = errors.Join(err, os.WriteFile(filepath.Join(s.out, filepath.Base(n.LogPath())), []byte(n.Log(1e5)), 0o644))
		}
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

func (s *site) machine(name string) *machine.Machine {
	return s.machines[slices.Index(s.cluster.Names, name)]
}

// contact returns the node to which the operator sends commands: the first that has power, or else the last.
func (s *site) contact() (n *node.Node) {
	for i := range s.cluster.Nodes {
		n = s.cluster.Nodes[i]
		if !s.machines[i].IsOff() {
			break
		}
	}
	return n
}

// addressHolder waits until one node holds the floating address, and returns its name.
func (s *site) addressHolder(ctx context.Context) (name string, err error) {
	err = await(ctx, "one holder of the address", func() error {
		status, err := s.contact().API.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		if len(status.Addresses) != 1 || len(status.Addresses[0].Holders) != 1 {
			return fmt.Errorf("the addresses are %+v", status.Addresses)
		}

		name = status.Addresses[0].Holders[0]
		return nil
	})
	return name, err
}

// nodeOf returns the name of the node that has a volume.
func (s *site) nodeOf(ctx context.Context, data store) (string, error) {
	view, err := s.contact().API.Volume(ctx, data.service, data.volume)
	return view.Volume.Node, err
}
