package process

import (
	"encoding"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"syscall"

	"github.com/zclconf/go-cty/cty"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/port"
	"github.com/instarhq/instar/sdk"
)

const (
	defaultPorts = "20000-29999"
	// defaultUIDs is above the ranges of systemd, of shadow's subordinate ids and of directory services
	// (https://systemd.io/UIDS-GIDS/), and below the largest safe number.
	defaultUIDs       = "2030043136-2030108671"
	defaultLogBytes   = 16 << 20
	minLogBytes       = 64 << 10
	defaultMaxBytes   = 4 << 30
	defaultMaxEntries = 200_000
)

var targetSchema = sdk.Schema{
	{
		Name: "address", Type: cty.String, Default: cty.StringVal("127.0.0.1"),
		Doc: "IP address of this node for traffic and health checks of the instances.",
	},
	{
		Name: "port_range", Type: cty.String, Default: cty.StringVal(defaultPorts),
		Doc: "Range for ports without a number. It should not overlap with net.ipv4.ip_local_port_range.",
	},
	{
		Name: "user", Type: cty.String,
		Doc: "User of all instances, if the driver is root. By default, each instance has its own user id from uid_range.",
	},
	{
		Name: "uid_range", Type: cty.String, Default: cty.StringVal(defaultUIDs),
		Doc: "User and group ids for instances, one for each. No other program of the node may use them.",
	},
	{
		Name: "allowed_users", Type: cty.List(cty.String),
		Doc: "Users that a service may select instead of the default one.",
	},
	{
		Name: "artifact_sources", Type: cty.List(cty.String),
		Doc: "Directories and URLs that may have artifacts. Default: all URLs and all files that every user of the " +
			"node may read. An administrator at the node's socket may also use all files that the driver can read.",
	},
	{
		Name: "artifact_max_bytes", Type: cty.Number, Default: cty.NumberIntVal(defaultMaxBytes),
		Doc: "Maximum size of an artifact in bytes, both packed and unpacked.",
	},
	{
		Name: "artifact_max_entries", Type: cty.Number, Default: cty.NumberIntVal(defaultMaxEntries),
		Doc: "Maximum number of files, directories and links in an artifact.",
	},
}

var workloadSchema = sdk.Schema{
	{
		Name: "command", Type: cty.List(cty.String), Required: true, InSandbox: sdk.SandboxKeep,
		Doc: "Program and arguments. A relative path starts at the instance's directory, which has the artifact. A " +
			"name without a slash is also searched in PATH.",
	},
	{
		Name: "working_dir", Type: cty.String, Default: cty.StringVal("."), InSandbox: sdk.SandboxKeep,
		Doc: "Working directory, relative to the instance's directory. It is created if it does not exist.",
	},
	{
		Name: "user", Type: cty.String, InSandbox: sdk.SandboxKeep, AllowedBy: "allowed_users",
		Doc: "User of the instance, if the driver is root. The target must have it in user or allowed_users.",
	},
	{
		Name: "stop_signal", Type: cty.String, Default: cty.StringVal("SIGTERM"), InSandbox: sdk.SandboxKeep,
		Doc: "Signal that stops the instance. Processes that still run after the grace period are killed.",
	},
	{
		Name: "log_max_bytes", Type: cty.Number, Default: cty.NumberIntVal(defaultLogBytes), InSandbox: sdk.SandboxKeep,
		Doc: "Maximum size in bytes of the stored standard output, and of the stored standard error; at least 65536.",
	},
}

// targetConfig is what targetSchema describes.
type targetConfig struct {
	Address      ipAddress `json:"address"`
	PortRange    portRange `json:"port_range"`
	User         string    `json:"user"`
	UIDRange     idRange   `json:"uid_range"`
	AllowedUsers []string  `json:"allowed_users"`
	Sources      []string  `json:"artifact_sources"`
	MaxBytes     int64     `json:"artifact_max_bytes"`
	MaxEntries   int       `json:"artifact_max_entries"`
}

// workloadConfig is what workloadSchema describes.
type workloadConfig struct {
	Command    []string   `json:"command"`
	WorkingDir string     `json:"working_dir"`
	User       string     `json:"user"`
	StopSignal signalName `json:"stop_signal"`
	LogBytes   int64      `json:"log_max_bytes"`
}

// Types with their own UnmarshalText, so that errors have the attribute's name.
var (
	_ encoding.TextUnmarshaler = (*portRange)(nil)
	_ encoding.TextUnmarshaler = (*idRange)(nil)
	_ encoding.TextUnmarshaler = (*signalName)(nil)
	_ encoding.TextUnmarshaler = (*ipAddress)(nil)
)

type portRange struct{ port.Range }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *portRange) UnmarshalText(text []byte) (err error) {
	r.Range, err = port.ParseRange(string(text))
	return err
}

type idRange struct{ first, last int }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *idRange) UnmarshalText(text []byte) error {
	first, last, ok := strings.Cut(string(text), "-")
	a, errA := strconv.ParseInt(first, 10, 32)
	b, errB := strconv.ParseInt(last, 10, 32)
	if !ok || errA != nil || errB != nil || a < 1000 || a > b {
		return fmt.Errorf("%q is not a valid range of user ids from 1000 on (example: %s)", text, defaultUIDs)
	}
	r.first, r.last = int(a), int(b)
	return nil
}

type signalName syscall.Signal

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *signalName) UnmarshalText(text []byte) error {
	name := strings.ToUpper(string(text))
	if !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	n := unix.SignalNum(name)
	if n == 0 {
		return fmt.Errorf("%q is not a valid signal (example: SIGTERM)", text)
	}
	*s = signalName(n)
	return nil
}

type ipAddress string

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *ipAddress) UnmarshalText(text []byte) error {
	ip, err := netip.ParseAddr(string(text))
	if err != nil {
		return err
	}
	if ip.IsUnspecified() {
		return fmt.Errorf("clients cannot connect to %s: use an address of this node", ip)
	}
	*a = ipAddress(ip.String())
	return nil
}
