package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/internal/drilltext"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/daemon/sandboxed"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/sdk/textfile"
)

// packagedDataDir is hidden from a drill, in case that this machine is a node.
const packagedDataDir = "/var/lib/instar"

func drillCommand() *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "restore a backup in a sandbox, and check its services; it needs no cluster",
		UsageText: "instard drill -repository s3:https://store.example/backups -password-file password",
		Description: "It takes the store's credentials from the environment, and only reads the repository. The exit\n" +
			"code is 1 if the drill fails. On a cluster, use `instar backup drill`.",
		ArgsUsage: "[SERVICE...]",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "repository", Usage: "the `ADDRESS` of the repository", EnvVars: []string{"INSTAR_REPOSITORY"},
			},
			&cli.StringFlag{Name: "password-file", Usage: "the `FILE` with the password that instar backup init has got"},
			&cli.StringFlag{Name: "from", Usage: "the `NAME` of a backup, or a time in RFC 3339 (default: the newest)"},
			&cli.StringFlag{Name: "cluster-id", Usage: "the `ID` of the cluster, if the repository has several"},
			&cli.DurationFlag{Name: "max-age", Usage: "also fail if the backup or its data is older; 0: no limit"},
			&cli.StringFlag{Name: "dir", Value: "/var/lib/instar-drill", Usage: "put the sandbox below `DIR`"},
			&cli.StringSliceFlag{Name: "plugin-dir", Usage: "accept and run all drivers in `DIR`, besides the bundled ones"},
			&cli.StringFlag{Name: "memory", Usage: "limit the memory to `SIZE` (default: half of what is available)"},
			&cli.Float64Flag{Name: "cpu", Usage: "limit the CPU to `N` cores", DefaultText: "nine tenths"},
			&cli.StringFlag{Name: "timeout", Usage: "fail after `DURATION` (default: 2h)"},
			&cli.BoolFlag{Name: "json", Usage: "print the report as JSON"},
		},
		Action: runDrill,
	}
}

func drillConfig(d nodeconfig.Drills) drill.Config {
	return drill.Config{Dir: d.Dir, Memory: d.Memory, CPU: d.CPU, Timeout: d.Timeout}
}

func runDrill(c *cli.Context) error {
	request, err := drillRequest(c)
	if err != nil {
		return err
	}
	limits, err := nodeconfig.ParseDrills(c.String("dir"), c.String("memory"), c.Float64("cpu"), c.String("timeout"))
	if err != nil {
		return usagef("-%w", err)
	}
	config := drillConfig(limits)
	config.Hide = []string{packagedDataDir}

	drivers, err := daemon.DescribeDrivers(c.Context, c.StringSlice("plugin-dir"))
	if err != nil {
		return err
	}
	config.Drivers = func() drill.Drivers { return drivers }

	began := time.Now()
	report := config.Run(c.Context, request)
	if most := c.Duration("max-age"); most > 0 && report.Failure == "" {
		report.Failure = describeTooOld(&report, began, most)
	}

	result, failure := drill.Verdict(request.Services, &report)
	if c.Bool("json") {
		if err := json.NewEncoder(c.App.Writer).Encode(report); err != nil {
			return err
		}
		return failure
	}
	drilltext.Write(c.App.Writer, &report)
	if failure == nil {
		fmt.Fprintln(c.App.Writer, result)
	}
	return failure
}

func drillRequest(c *cli.Context) (request drill.Request, err error) {
	request.Services, request.From, request.ClusterID = c.Args().Slice(), c.String("from"), c.String("cluster-id")
	request.Progress = func(text string) { fmt.Fprintln(stderr(), text) }
	if slices.ContainsFunc(request.Services, func(name string) bool { return core.CheckName("service", name) != nil }) {
		return request, usagef("expected the flags first, then names of services")
	}
	if c.String("repository") == "" || c.String("password-file") == "" {
		return request, usagef("a drill needs -repository and -password-file")
	}

	password, err := textfile.Read(c.String("password-file"))
	if err != nil {
		return request, fmt.Errorf("-password-file: %w", err)
	}
	request.Repository = &restic.Repository{Access: restic.Access{
		Address: c.String("repository"), Password: strings.TrimSpace(string(password)), Env: restic.StoreVariables(),
	}}
	return request, request.Repository.Validate()
}

// describeTooOld keeps a second site from passing for ever with the last backup of a cluster that makes no more.
func describeTooOld(report *core.DrillReport, began time.Time, most time.Duration) string {
	age := began.Sub(report.Taken).Round(time.Second)
	for _, s := range report.Services {
		age = max(age, s.DataAge.Std())
	}
	if age <= most {
		return ""
	}
	return fmt.Sprintf("the data is %s old, and -max-age is %s", core.Duration(age), core.Duration(most))
}

func drillInside(c *cli.Context) error { return sandboxed.Run(c.Context, version, os.Stdin, os.Stdout) }
