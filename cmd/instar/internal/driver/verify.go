package driver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/textfile"
	"github.com/instarhq/instar/sdk/verify"
)

func (u commands) driverVerifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "run the conformance suite on a driver binary", ArgsUsage: "BINARY",
		Description: "Starts the binary like instard does; needs no daemon. The exit code is 1 if a check fails. A " +
			"check that needs a missing\n" +
			"flag is skipped, and names the flag. The names of checks are stable, so reports of different versions " +
			"can be compared.\n\n" +
			"Commands (CMD) run in sh, in the current directory. The environment variables VERIFY_CLUSTER, " +
			"VERIFY_TARGET, VERIFY_NODE,\n" +
			"VERIFY_GENERATION, VERIFY_STATE_DIR and VERIFY_CONFIG (JSON) contain the configuration of the driver. " +
			"Each command is tried\n" +
			"before the first check. The backend must be running at the start, and runs again at the end.\n\n" +
			"Example:\n  instar driver verify ./instar-compute-process -artifact ./app.tar.gz -workload " +
			"'{\"command\":[\"./app\"]}' -port http\n" +
			"  instar driver verify ./instar-traffic-proxy -data-plane -junit report.xml\n" +
			"  instar driver verify ./instar-compute-mine -options verify.json \\\n" +
			"    -backend-stop 'systemctl stop mine' -backend-start 'systemctl start mine' -holds 'mine list --label " +
			"cluster=$VERIFY_CLUSTER'",
		Flags:  verifyFlags(),
		Action: u.driverVerify,
	}
}

func (u commands) driverVerify(c *cli.Context) error {
	binary, err := ui.OneArgument(c, "binary")
	if err != nil {
		return err
	}
	o, err := verifyOptions(c)
	if err != nil {
		return err
	}
	if !ui.ForPrograms(c) {
		o.Progress = u.printResult
	}
	report, err := verify.Run(c.Context, binary, o)
	if err != nil && (c.Err() != nil || report == nil || len(report.Results) == 0) {
		return err
	}
	if err != nil { // also print the results until then
		return errors.Join(u.Show(c, report, func() error { return u.printVerification(report) }), err)
	}
	if path := c.String("junit"); path != "" {
		if err := writeJUnit(path, report); err != nil {
			return err
		}
	}
	if err := u.Show(c, report, func() error { return u.printVerification(report) }); err != nil {
		return err
	}
	if !report.OK() {
		return ui.ErrReported
	}
	return nil
}

// printResult prints the result of one check.
func (u commands) printResult(r sdktest.Result) {
	u.Say("%s %s  %s\n", u.mark(r.Status), r.Name, u.Style.Faint(r.Took.Round(time.Millisecond).String()))
	if r.Status == sdktest.Passed {
		return
	}
	for line := range strings.SplitSeq(r.Detail, "\n") {
		u.Say("    | %s\n", table.Clean(line))
	}
	if r.Status == sdktest.Failed {
		u.Say("    %s\n", u.Style.Faint("the contract: "+r.Promise))
	}
}

// printVerification prints the result of all checks together.
func (u commands) printVerification(report *verify.Report) error {
	for _, left := range report.Left {
		u.Say("%s\n", u.Style.Warn(table.Clean(left.String())))
	}
	verdict := u.Style.Good("VERIFIED")
	if !report.OK() {
		verdict = u.Style.Bad("NOT VERIFIED")
	}
	lines := []string{fmt.Sprintf("%s %s: %s", verdict, table.Clean(report.Subject()), report.Summary())}
	for _, gap := range report.Gaps {
		lines = append(lines, "  "+u.Style.Warn(table.Clean(gap.String())))
	}
	_, err := fmt.Fprintln(u.Out, strings.Join(lines, "\n"))
	return err
}

func (u commands) mark(s sdktest.Status) string {
	switch s {
	case sdktest.Passed:
		return u.Style.Good("✔")
	case sdktest.Failed:
		return u.Style.Bad("✘")
	}
	return u.Style.Faint("○")
}

func writeJUnit(path string, report *verify.Report) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := report.JUnit(f); err != nil {
		_ = f.Close() // the first error counts
		return fmt.Errorf("write %s: %w", path, err)
	}
	return f.Close()
}

// optionsFlag is the flag for a file with the other flags.
const optionsFlag = "options"

func verifyFlags() []cli.Flag {
	jsonFlag := func(name, what string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: what + ", as JSON or @FILE"}
	}
	command := func(name, what string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: strings.Replace(what, "CMD", "`CMD`", 1)}
	}
	return []cli.Flag{
		&cli.StringFlag{
			Name: optionsFlag,
			Usage: "the `FILE` with other flags as a JSON object, for example {\"port\": [\"http\"]}; flags on the " +
				"command line take precedence",
		},
		jsonFlag("target", "configuration of the target"),
		jsonFlag("workload", "compute: an instance that runs until it is stopped; traffic: every route"),
		jsonFlag("exits", "compute: an instance that exits at once with a status other than 0"),
		jsonFlag("talks", `compute: an instance that writes "out 1" to "out 5" to stdout, "err 1" to stderr, and runs on`),
		jsonFlag("fails", "compute: an instance whose program does not exist"),
		jsonFlag("stubborn",
			`compute: an instance that ignores the signal to stop, and writes "stubborn" to stdout when it is ready`),
		jsonFlag("shell", "compute: an instance that runs its variable CONFORMANCE as a script of /bin/sh, in the "+
			"directory of its mounts"),
		jsonFlag("shows-hosts", "compute: an instance that writes its /etc/hosts to stdout, and keeps running"),
		jsonFlag("shows", "compute: an instance that writes its variable CONFORMANCE to stdout, then the mounted "+
			"file conformance/data.txt if it is there, and runs on"),
		&cli.StringFlag{Name: "artifact", Usage: "compute: the artifact of the instances, if they have one"},
		&cli.StringFlag{Name: "missing", Usage: "compute: an artifact source that does not exist"},
		&cli.StringFlag{
			Name: "attested", Usage: "compute: source of an artifact with an attached signature or bill of materials",
		},
		&cli.StringSliceFlag{Name: "port", Usage: "compute: a port that instances listen on (may be repeated)"},
		&cli.BoolFlag{Name: "mounts", Usage: "compute: also check mounts"},
		command("holds", "compute: CMD prints one line for each instance of cluster $VERIFY_CLUSTER in the backend, "+
			"in any state, without the driver"),
		command("written", "compute: CMD prints the stdout of the running instance $VERIFY_INSTANCE; for drivers "+
			"without logs. $VERIFY_ADDRESS_HTTP is the address of its port http"),
		command("change", "compute: CMD changes the running instance $VERIFY_INSTANCE without the driver, so that "+
			"the driver must report drift"),
		&cli.BoolFlag{Name: "data-plane", Usage: "traffic: send requests through the routes"},
		&cli.StringFlag{
			Name: "listen-ip", Usage: "traffic: the `IP` of a data plane on another host; routes get its ports 10000 to 19999",
		},
		&cli.StringFlag{Name: "endpoint-ip", Usage: "traffic: the `IP` at which that data plane reaches this machine"},
		command("foreign", "CMD prints something that you have configured at the backend by hand; the driver must not "+
			"change it"),
		&cli.StringFlag{Name: "query", Usage: "metrics: a query that has data"},
		&cli.StringFlag{Name: "empty-query", Usage: "metrics: a query without data"},
		&cli.StringFlag{Name: "invalid-query", Usage: "metrics: a query that the backend refuses"},
		&cli.StringFlag{Name: "stale-query", Usage: "metrics: a query whose latest sample is older than the window"},
		&cli.Float64Flag{Name: "want", Usage: "metrics: the value of every sample of -query"},
		&cli.StringFlag{
			Name:  "at",
			Usage: "metrics: the end of the window, for example 2026-11-23T05:00:00Z (default: now)",
		},
		&cli.DurationFlag{Name: "window", Usage: "metrics: the length of the window", Value: time.Minute},
		command("backend-stop",
			"CMD stops the backend, so that it no longer answers. Its instances may keep running or stop"),
		command("backend-start",
			"CMD starts the backend again, and ends when it answers; it may leave a process in the background"),
		command("backend-slow",
			"CMD delays every answer of the backend by $VERIFY_DELAY_MS milliseconds; 0 ends the delay. To pause it "+
				"with kill -STOP and kill -CONT is enough"),
		&cli.DurationFlag{Name: "command-timeout", Usage: "how long a command (CMD) may take", Value: time.Minute},
		&cli.StringFlag{Name: "run", Usage: "run only checks whose name matches this `REGEXP`, for example '^create/'"},
		&cli.IntFlag{
			Name: "rounds",
			Usage: "how often a check interrupts a call, each time at a different moment; higher numbers find more " +
				"and take longer", Value: 5,
		},
		&cli.DurationFlag{
			Name: "patience", Usage: "how long the backend may take, for example to start an instance",
			Value: 30 * time.Second, DefaultText: "30s, longer on a busy machine",
		},
		&cli.DurationFlag{
			Name: "soon", Usage: "how long the driver may take to react, for example to a cancellation",
			Value: 2 * time.Second, DefaultText: "2s, longer on a busy machine",
		},
		&cli.DurationFlag{Name: "start-timeout", Usage: "how long the binary may take to start", Value: 10 * time.Second},
		&cli.StringFlag{Name: "junit", Usage: "also write a JUnit report to this `FILE`"},
	}
}

// verifyOptions reads the flags, and the file that -options names.
func verifyOptions(c *cli.Context) (verify.Options, error) {
	if path := c.String(optionsFlag); path != "" {
		if err := readVerifyOptions(c, path); err != nil {
			return verify.Options{}, err
		}
	}
	o := verify.Options{
		Artifact: c.String("artifact"), Missing: c.String("missing"), Attested: c.String("attested"),
		Ports: ui.ListFlag(c, "port"), Mounts: c.Bool("mounts"),
		DataPlane: c.Bool("data-plane"), Query: c.String("query"), Empty: c.String("empty-query"),
		Invalid: c.String("invalid-query"), ListenIP: c.String("listen-ip"), EndpointIP: c.String("endpoint-ip"),
		Stale: c.String("stale-query"), Window: c.Duration("window"), Rounds: c.Int("rounds"),
		Patience: c.Duration("patience"), Soon: c.Duration("soon"), StartTimeout: c.Duration("start-timeout"),
		Backend: verify.Commands{
			Stop: c.String("backend-stop"), Start: c.String("backend-start"), Slow: c.String("backend-slow"),
			Holds: c.String("holds"), Written: c.String("written"), Change: c.String("change"),
			Limit: c.Duration("command-timeout"), Foreign: c.String("foreign"),
		}.Backend(),
	}
	if err := checkVerifyNumbers(c, o); err != nil {
		return o, err
	}
	// The suite's own limits know how busy the machine is.
	if !c.IsSet("soon") {
		o.Soon = 0
	}
	if !c.IsSet("patience") {
		o.Patience = 0
	}

	at, err := ui.ParseTime(c.String("at"), time.Local)
	if err != nil {
		return o, err
	}
	o.At = at

	if c.IsSet("want") {
		want := c.Float64("want")
		o.Want = &want
	}
	if text := c.String("run"); text != "" {
		only, err := regexp.Compile(text)
		if err != nil {
			return o, ui.Usage("-run: %v", err)
		}
		o.Only = only
	}
	for _, source := range []*string{&o.Artifact, &o.Attested} {
		if path, err := filepath.Abs(*source); err == nil && *source != "" {
			if _, err := os.Stat(path); err == nil {
				*source = path // the driver runs in another folder
			}
		}
	}
	for name, into := range map[string]*json.RawMessage{
		"target": &o.Target, "workload": &o.Workload, "exits": &o.Exits, "talks": &o.Talks, "fails": &o.Fails,
		"stubborn": &o.Stubborn, "shows": &o.Shows, "shows-hosts": &o.ShowsHosts, "shell": &o.Shell,
	} {
		var err error
		*into, err = configuration(name, c.String(name))
		if err != nil {
			return o, err
		}
	}
	return o, nil
}

// checkVerifyNumbers rejects invalid numbers and combinations.
func checkVerifyNumbers(c *cli.Context, o verify.Options) error {
	if o.Rounds < 1 {
		return ui.Usage("-rounds %d: it must be at least 1", o.Rounds)
	}
	for _, name := range []string{"command-timeout", "patience", "soon", "start-timeout", "window"} {
		if d := c.Duration(name); d <= 0 {
			return ui.Usage("-%s %s: it must be greater than 0", name, d)
		}
	}
	for _, pair := range [][2]string{{"backend-stop", "backend-start"}, {"backend-start", "backend-stop"}} {
		if c.String(pair[0]) != "" && c.String(pair[1]) == "" {
			return ui.Usage("-%s also needs -%s", pair[0], pair[1])
		}
	}
	return nil
}

// configuration is a flag's JSON object, or that of the file it names.
func configuration(name, text string) (json.RawMessage, error) {
	if path, ok := strings.CutPrefix(text, "@"); ok {
		data, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("-%s: %w", name, err)
		}
		text = string(data)
	}
	if text == "" {
		return nil, nil
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &members); err != nil || members == nil {
		what := "is not a JSON object"
		if !json.Valid([]byte(text)) {
			what = "is not valid JSON"
		}
		return nil, ui.Usage("-%s %.200q %s", name, text, what).
			WithHint("write -%s '{\"attribute\": \"value\"}', or -%s @FILE", name, name)
	}
	return json.RawMessage(text), nil
}

// readVerifyOptions sets the flags in a file, except for those on the command line.
func readVerifyOptions(c *cli.Context, path string) error {
	data, err := textfile.Read(path)
	if err != nil {
		return fmt.Errorf("-%s: %w", optionsFlag, err)
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return ui.Usage("-%s %s: %v", optionsFlag, path, err).
			WithHint("it is a JSON object with flags as its members: {\"artifact\": \"./app\", \"port\": [\"http\"]}")
	}
	known := map[string]bool{}
	for _, f := range c.Command.Flags {
		known[f.Names()[0]] = f.Names()[0] != optionsFlag && f.Names()[0] != "help"
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !known[name] {
			return ui.Usage("-%s %s: unknown flag -%s", optionsFlag, path, name).
				WithHint("`instar driver verify -h` lists the flags")
		}
		if c.IsSet(name) {
			continue
		}
		for _, value := range flagValues(members[name]) {
			if err := c.Set(name, value); err != nil {
				return ui.Usage("-%s %s: %s: %v", optionsFlag, path, name, err)
			}
		}
	}
	return nil
}

// flagValues converts a member to values for the command line: one for each element of a list.
func flagValues(raw json.RawMessage) []string {
	var list []string
	if json.Unmarshal(raw, &list) == nil {
		return list
	}
	var text string
	if json.Unmarshal(raw, &text) == nil {
		return []string{text}
	}
	return []string{string(bytes.TrimSpace(raw))}
}
