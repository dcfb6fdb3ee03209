package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/node/hostcheck"
)

func checkCommand() *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "find what is missing or in the way on this machine",
		UsageText: "instard check [-config FILE] [-o json] [-strict]",
		Description: "Checks drivers, ports, cgroups, the clock, Docker, the firewall, rsync, restic, SELinux, " +
			"file systems and systemd units,\n" +
			"and prints the commands that mend them. It changes nothing. The exit status is 1 if there is a problem.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "config", Value: "/etc/instar/instard.hcl", Usage: "configuration `FILE`, or a directory of *.hcl files",
			},
			pluginDirFlag(),
			&cli.StringFlag{Name: "o", Aliases: []string{"output"}, Value: "text", Usage: "the `FORMAT`: text or json"},
			&cli.BoolFlag{Name: "strict", Usage: "also fail for warnings, and for what could not be checked"},
		},
		Action: check,
	}
}

func check(c *cli.Context) error {
	if format := c.String("o"); format != "text" && format != "json" {
		return usagef("expected -o text or -o json")
	}
	file, err := nodeconfig.Load(c.String("config"))
	if err != nil {
		return err
	}
	findings, err := daemon.Check(c.Context, daemon.Config{
		DataDir: file.DataDir, Node: file.Node, Volumes: file.Volumes, ReservedVolumes: file.ReservedVolumes,
		PluginDirs: append(c.StringSlice("plugin-dir"), file.PluginDirs...), Listen: file.Listen, Metrics: file.Metrics,
		Targets: targets(file), Pins: file.Pins, Membership: membership(file), Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		return err
	}
	if err := printFindings(c.App.Writer, findings, c.String("o")); err != nil {
		return err
	}
	count := map[hostcheck.Status]int{}
	for _, f := range findings {
		count[f.Status]++
	}
	if count[hostcheck.Problem] > 0 || c.Bool("strict") && count[hostcheck.OK] < len(findings) {
		return fmt.Errorf("problems: %d, warnings: %d, unchecked: %d",
			count[hostcheck.Problem], count[hostcheck.Warning], count[hostcheck.Unchecked])
	}
	return nil
}

func printFindings(w io.Writer, findings []hostcheck.Finding, format string) error {
	if format == "json" {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		encoder.SetEscapeHTML(false)
		return encoder.Encode(map[string][]hostcheck.Finding{"findings": findings})
	}
	for _, f := range findings {
		fmt.Fprintf(w, "%-9s  %-8s  %s\n", f.Status, f.Check, f.Message)
		if f.Command != "" {
			fmt.Fprintf(w, "%21s$ %s\n", "", f.Command)
		}
	}
	return nil
}
