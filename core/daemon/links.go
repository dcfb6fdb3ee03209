package daemon

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/datadir"
)

// linkSettings is the configuration of a data plane for links.
type linkSettings struct {
	IdleTimeout    string   `json:"idle_timeout"`
	TrustedProxies []string `json:"trusted_proxies"`
	links.Access
}

// openLinks reads where the links of this node listen, and returns the targets that had them before this start.
func (d *Daemon) openLinks() ([]datadir.Target, error) {
	var err error
	d.links, err = links.New(links.Config{
		Node: d.cfg.Node, File: d.dir.File(datadir.Links), State: d.state, Targets: d.host.Targets,
		Cluster:    d.store.ClusterID(),
		Logger:     d.log.Named("links"),
		IsOnDemand: d.host.IsAddressOnDemand,
		Open: func(ctx context.Context, target string) error {
			config, err := d.linkTarget(target)
			if err != nil {
				return err
			}
			return d.openOwn(ctx, config)
		},
	})
	if err != nil {
		return nil, err
	}
	var targets []datadir.Target
	for _, name := range d.links.Former() {
		target, err := d.linkTarget(name)
		if err != nil {
			return nil, err
		}
		targets = append(targets, target)
	}
	return targets, nil
}

func (d *Daemon) startLinks(context.Context) error {
	d.background("links", d.links.Run)
	return nil
}

// linkTarget returns a target for links. The callers that it admits are trusted, and may keep connections open for
// long.
func (d *Daemon) linkTarget(name string) (datadir.Target, error) {
	config, err := json.Marshal(linkSettings{
		IdleTimeout: "24h", TrustedProxies: []string{"0.0.0.0/0", "::/0"}, Access: d.links.Access(name),
	})
	if err != nil {
		return datadir.Target{}, fmt.Errorf("configuration of the links: %w", err)
	}
	return datadir.Target{Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: name, Config: config}, nil
}
