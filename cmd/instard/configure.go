package main

import (
	"io"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/output/forward"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/systemd"
)

// envSocketGroup is the default of socket_group. The packages set it, so that an older configuration file gets it, too.
const envSocketGroup = "INSTAR_SOCKET_GROUP"

// envStrictLoops sets daemon.Config.StrictLoops in the tests of real binaries.
const envStrictLoops = "INSTAR_TEST_STRICT_LOOPS"

// configure reads the configuration file and the flags. Flags take precedence.
func configure(c *cli.Context) (daemon.Config, error) {
	if c.Args().Present() {
		return daemon.Config{}, usagef("unknown command %q", c.Args().First())
	}
	if c.Bool("dev") == (c.String("config") != "") {
		return daemon.Config{}, usagef("expected either -dev with -data-dir, or -config")
	}
	file := &nodeconfig.Config{}
	if path := c.String("config"); path != "" {
		var err error
		file, err = nodeconfig.Load(path)
		if err != nil {
			return daemon.Config{}, err
		}
	}
	for _, path := range append([]string{c.String("data-dir"), c.String("socket")}, c.StringSlice("plugin-dir")...) {
		if err := nodeconfig.CheckPath("the path", path); err != nil {
			return daemon.Config{}, err
		}
	}
	tail := telemetry.NewLogTail(logLines, logBytes)
	logger, err := newLogger(or(flagIfSet(c, "log-level"), file.LogLevel), c.Bool("log-json") || file.LogJSON,
		systemd.Stderr(tail))
	if err != nil {
		return daemon.Config{}, err
	}
	config := daemon.Config{
		DataDir: or(c.String("data-dir"), file.DataDir), Node: or(c.String("node"), file.Node),
		Cluster: or(c.String("cluster"), file.Cluster), Labels: file.Labels, Version: version,
		Volumes: file.Volumes, ReservedVolumes: file.ReservedVolumes, VolumeBandwidth: file.VolumeBandwidth,
		VerifyEvery: file.VerifyEvery, VerifyRate: file.VerifyRate,
		OutputLimits: archive.Limits(file.OutputLimits), OutputReceiver: (*forward.Receiver)(file.OutputReceiver),
		PluginDirs: append(c.StringSlice("plugin-dir"), file.PluginDirs...), AutoLock: c.Bool("dev"),
		Socket: or(c.String("socket"), file.Socket), Listen: or(c.String("api"), file.Listen),
		Metrics: or(c.String("metrics"), file.Metrics),
		Targets: targets(file), Pins: file.Pins, Logger: logger, LogTail: tail, Files: file.Files(),
	}
	config.SocketGroup = or(file.SocketGroup, os.Getenv(envSocketGroup))
	config.Settings = settingsOf(c, file)
	config.IsEdited = func() bool { return isEdited(c.String("config"), file) }
	config.StrictLoops = os.Getenv(envStrictLoops) != ""
	config.MaxUploadBytes = file.UploadLimit()
	config.Membership = membership(file)
	config.Console = daemon.Console{SSO: file.SSO, Certificate: file.Certificate, Key: file.Key}
	config.Drills = drillConfig(file.Drills)
	config.Maintain = maintenance(file)
	config.Derive = map[string]derive.Command{}
	for driver, block := range file.Derive {
		config.Derive[driver] = derive.Command(block)
	}
	config.ACME = authorityOf(file.ACME) // with -dev there is none
	if c.Bool("dev") {
		config.Targets = daemon.DevTargets()
	}
	return config, exportOutbound(file, config.DataDir)
}

func membership(file *nodeconfig.Config) *daemon.Membership {
	if file.Member == nil {
		return nil
	}
	return &daemon.Membership{
		Listen: file.Member.Listen, Advertise: file.Member.Advertise, Relay: file.Member.Relay,
		Peers: file.Member.Peers, JoinTokenFile: file.Member.JoinTokenFile,
		DeadAfter: file.Member.DeadAfter, NodeGrace: file.Member.NodeGrace,
	}
}

// maintenance is the configured maintenance of the machine. This program runs the command in a process that outlives
// the daemon.
func maintenance(file *nodeconfig.Config) daemon.Maintenance {
	m := file.Maintain
	if m == nil {
		return daemon.Maintenance{}
	}
	out := daemon.Maintenance{Command: m.Command, Timeout: m.Timeout, Root: m.Root}
	if own, err := os.Executable(); err == nil {
		out.Runner = []string{own, superviseCommand}
	}
	return out
}

func targets(file *nodeconfig.Config) []daemon.Target {
	var out []daemon.Target
	for i := range file.Targets {
		t := &file.Targets[i]
		out = append(out, daemon.Target{Kind: t.Kind, Driver: t.Driver, Name: t.Name, Decode: t.Decode})
	}
	return out
}

// flagIfSet is a flag's value, without its default.
func flagIfSet(c *cli.Context, name string) string {
	if c.IsSet(name) {
		return c.String(name)
	}
	return ""
}

func or(first, second string) string {
	if first != "" {
		return first
	}
	return second
}

// How much of the log is kept for diagnostics.
const (
	logLines = 5000
	logBytes = 2 << 20
)

func newLogger(level string, json bool, output io.Writer) (hclog.Logger, error) {
	level = or(level, "info")
	parsed := hclog.LevelFromString(level)
	if parsed == hclog.NoLevel {
		return nil, usagef("%q is not a log level: use trace, debug, info, warn or error", level)
	}
	if output == io.Writer(os.Stderr) {
		output = stderr()
	}
	logger := hclog.New(&hclog.LoggerOptions{
		Name: "instard", Level: parsed, Output: output, JSONFormat: json, TimeFormat: "2006-01-02T15:04:05.000Z07:00",
		IndependentLevels: true, SubloggerHook: quietLibraries,
	})
	return logger, nil
}

// quietLibraries limits the logs of verbose libraries to errors, unless the log level is debug or trace.
func quietLibraries(sub hclog.Logger) hclog.Logger {
	for _, library := range []string{".raft", ".plugin"} {
		if strings.HasSuffix(sub.Name(), library) && sub.GetLevel() == hclog.Info {
			sub.SetLevel(hclog.Error)
		}
	}
	return sub
}

func authorityOf(block nodeconfig.ACME) acme.Authority {
	authority := acme.Authority{
		Directory: block.Directory, Root: block.Root, Listen: block.Listen, KeyID: block.KeyID, KeyFile: block.KeyFile,
		Challenge: block.Challenge,
	}
	for _, dns := range block.DNS {
		authority.DNS = append(authority.DNS, acme.DNS(dns))
	}
	return authority
}
