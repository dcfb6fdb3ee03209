package main

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/cmd/internal/trial"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

// findStranded returns the services that the node with the configuration config could not start with the file next.
func findStranded(ctx context.Context, config, next string) (problems []trial.Problem, _ error) {
	file, err := nodeconfig.Load(next)
	if err != nil {
		return nil, err
	}

	// The file in place may have been edited since the start of the node.
	kept, err := nodesettings.In(file.DataDir).Kept()
	if err != nil {
		return nil, err
	}
	load := func() (*nodeconfig.Config, error) { return nodeconfig.Load(config) }
	if len(kept) > 0 {
		load = func() (*nodeconfig.Config, error) { return nodeconfig.Parse(kept[0].Files) }
	}
	running, err := load()
	if err != nil {
		return nil, err
	}

	stranded, err := daemon.FindStranded(ctx, startingConfig(running), startingConfig(file))
	for _, s := range stranded {
		problems = append(problems, trial.Problem{
			Setting: s.Setting, Message: fmt.Sprintf("service %s could not start again: %s", s.Service, s.Reason),
		})
	}
	return problems, err
}

// startingConfig returns the settings that decide whether a node starts an instance.
func startingConfig(file *nodeconfig.Config) daemon.Config {
	return daemon.Config{
		DataDir: file.DataDir, Node: file.Node, Labels: file.Labels, Socket: file.Socket, Volumes: file.Volumes,
		ReservedVolumes: file.ReservedVolumes, PluginDirs: file.PluginDirs, Targets: targets(file), Pins: file.Pins,
		Logger: hclog.NewNullLogger(),
	}
}
