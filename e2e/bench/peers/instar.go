package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/instarhq/instar/e2e/lib/node"
)

type instar struct {
	site    *site
	cluster *node.Cluster
}

func (i *instar) start(ctx context.Context, s *site) (err error) {
	i.site = s
	i.cluster, err = node.StartCluster(ctx, node.ClusterOptions{
		Bin: filepath.Join(s.build, "bin"), Dir: s.dir, Voters: s.hosts, Host: s.Address, Port: 4748, Wrap: s.Enter,
	})
	return err
}

func (i *instar) deploy(ctx context.Context, version string, count int) error {
	return i.command(ctx, "apply", "e2e/bench/peers/shop.hcl", "-yes",
		"-var", "program="+i.site.shop(version), "-var", fmt.Sprint("count=", count))
}

func (i *instar) rollBack(ctx context.Context) error {
	return i.command(ctx, "rollback", "shop", "-yes")
}

func (i *instar) command(ctx context.Context, args ...string) error {
	out, err := i.cluster.Nodes[0].CLI(ctx, args...)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

func (i *instar) follower(ctx context.Context) (int, error) {
	index, err := i.cluster.Leader(ctx)
	if index+1 == 3 {
		return 2, err
	}
	return 3, err
}

func (i *instar) stop(ctx context.Context) error {
	if i.cluster == nil {
		return nil
	}
	return i.cluster.Teardown(ctx)
}
