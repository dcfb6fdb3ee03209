package main

import (
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

var outboundOnce sync.Once

// exportOutbound gives this process and its children the proxy and the CA of a configuration. Only the first call
// counts: a daemon reads its configuration again after a restore, but Go keeps the proxy that it has used.
func exportOutbound(file *nodeconfig.Config, dataDir string) (err error) {
	if dataDir == "" {
		return nil // the caller refuses that
	}
	outboundOnce.Do(func() { err = file.Outbound.Export(dataDir) })
	return err
}

// exportNodeOutbound is exportOutbound for a command that reaches a backend or a bucket in the daemon's place. Without
// -config, it takes the configuration of the last start.
func exportNodeOutbound(c *cli.Context, dataDir string) error {
	var file *nodeconfig.Config
	if path := c.String("config"); path != "" {
		file, _ = nodeconfig.Load(path)
	} else if kept, _ := nodesettings.In(dataDir).Kept(); len(kept) > 0 {
		file, _ = nodeconfig.Parse(kept[0].Files)
	}

	// These commands must also work on a node whose configuration is damaged. Then they use their own environment.
	if file == nil {
		return nil
	}
	return exportOutbound(file, dataDir)
}
