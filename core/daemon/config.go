package daemon

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/acme"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/output/forward"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/platform/scanner"
)

// Config is the configuration of a node. Only DataDir is required.
type Config struct {
	DataDir string            // created with mode 0700 if it does not exist
	Node    string            // default: the host name
	Cluster string            // name of a new cluster; default "dev"
	Labels  map[string]string // used for placement
	Version string            // of instard
	Volumes []string          // directories that services may use as sources of volumes, including their subdirectories
	// ReservedVolumes has sources of volumes that only the listed services may use.
	ReservedVolumes map[string][]string
	// OutputLimits bound the kept output of instances. OutputReceiver gets a copy, unless it is nil.
	OutputLimits   archive.Limits
	OutputReceiver *forward.Receiver
	// VerifyEvery and VerifyRate are for the scheduled comparisons of copies; 0: the default.
	VerifyEvery time.Duration
	VerifyRate  int64
	// VolumeBandwidth limits the copies of volumes, in bytes a second; 0: no limit.
	VolumeBandwidth int64
	PluginDirs      []string // searched before DataDir/plugins and the directory of this binary
	AutoLock        bool     // accept new driver binaries without a lock entry
	Socket          string   // of the API; default DataDir/instar.sock
	SocketGroup     string   // name or number of the group whose members may use Socket; empty: that of the process
	Listen          string   // address of the API over TCP, loopback only; empty: none
	Metrics         string   // address for Prometheus without credentials; empty: none
	Targets         []Target
	Console         Console
	Maintain        Maintenance // of the machine
	Membership      *Membership // of a cluster with several nodes; nil: a single node
	Logger          hclog.Logger
	LogTail         *telemetry.LogTail // the latest output of Logger, for diagnostics; nil: none

	// AwaitsMembership is called when the socket answers, but Start waits until the node starts or joins a cluster. It
	// may be nil.
	AwaitsMembership func()

	// MaxUploadBytes limits the uploads of clients; 0 refuses all.
	MaxUploadBytes int64

	// ACME is the certificate authority for routes. Without a Directory, there is none.
	ACME acme.Authority

	// Scanner is the program that reads the content of artifacts; default: instar-scanner in the directory of this
	// binary.
	Scanner string

	// Derive has the commands with which patches derive artifacts, by compute driver.
	Derive map[string]derive.Command

	// Files has the content of the files of this configuration, by name, for backups.
	Files map[string][]byte
	// Pins are its driver blocks.
	Pins []nodesettings.Pin
	// Settings has all that the files and the flags set, for the audit log.
	Settings nodesettings.Values
	// IsEdited reports whether the files have other settings now. It may be nil.
	IsEdited func() bool

	// Drills limits the drills that this node runs. Its Dir is optional.
	Drills drill.Config
	// Sandbox is set only for the daemon inside a drill.
	Sandbox *Sandbox

	// StrictLoops is for tests: the daemon ends with an error if a loop of the leader writes a kind that it has not
	// declared.
	StrictLoops bool

	bundled string // the directory of this binary; empty: unknown
}

// Membership configures a node of a cluster with several nodes. Listen is required.
type Membership struct {
	Listen        string        // address for other members
	Advertise     string        // address of this node as other members reach it; default: Listen, if that has a host
	Relay         string        // address for the relays of other members; default: the port after Listen
	Peers         []string      // addresses of members, in case that all have changed at the same time
	JoinTokenFile string        // the node joins once with the token in this file
	DeadAfter     time.Duration // for a new cluster; 0: never
	NodeGrace     time.Duration // for a new cluster; default 30s

	Every, Stable time.Duration // of core/cluster/members; 0: the defaults
	Heartbeat     time.Duration // of raftstore; 0: the default
	Level         int           // of core/cluster; 0: core.Level
}

// Maintenance configures updates of the machine.
type Maintenance struct {
	Command []string      // nil: no updates
	Timeout time.Duration // of Command
	Root    string        // root of the machine's file system; default /
	Runner  []string      // command that runs machine.Supervise; a directory is added as its last argument
}

// Target is one target of a driver with its configuration.
type Target struct {
	Kind   core.DriverKind
	Driver string
	Name   string
	// Decode returns the configuration as JSON. If the driver is not installed, its schema is not known, and the
	// configuration is returned unchecked; the driver checks it later. nil: no configuration.
	Decode func(schema []core.Attribute, known bool) (json.RawMessage, error)
}

// DevTargets are the targets of -dev: one for each embedded driver.
func DevTargets() []Target {
	return []Target{
		{Kind: core.DriverCompute, Driver: "process", Name: "local"},
		{Kind: core.DriverTraffic, Driver: "proxy", Name: "local"},
	}
}

// level returns the highest level of stored formats that this instard reads.
func (c *Config) level() int {
	if c.Membership != nil && c.Membership.Level != 0 {
		return c.Membership.Level
	}
	return core.Level
}

// complete sets the defaults, and returns an error for an invalid configuration.
func (c *Config) complete() error {
	if c.DataDir == "" {
		return core.Errorf(core.CodeInvalid, "no data directory was given").
			WithHint("set data_dir in the configuration; the daemon itself also takes -data-dir")
	}
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	c.DataDir = dir
	if c.Socket == "" {
		c.Socket = filepath.Join(dir, "instar.sock")
	}
	if c.Node == "" {
		c.Node, err = hostName()
		if err != nil {
			return err
		}
	}
	if err := core.CheckName("node", c.Node); err != nil {
		return err
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	c.PluginDirs = append(slices.Clone(c.PluginDirs), filepath.Join(dir, lockfile.PluginDir))
	c.bundled = ownDir()
	if c.bundled != "" {
		c.PluginDirs = append(c.PluginDirs, c.bundled)
		c.Scanner = cmp.Or(c.Scanner, scanner.Path(c.bundled))
	}
	if c.Metrics != "" {
		if _, _, err := net.SplitHostPort(c.Metrics); err != nil {
			return core.Errorf(core.CodeInvalid, "metrics address %q: %w", c.Metrics, err).
				WithHint("write host:port, as in 127.0.0.1:9290")
		}
	}
	if err := c.completeConsole(); err != nil {
		return err
	}
	if c.Membership != nil {
		return c.Membership.complete()
	}
	return checkListen(c.Listen)
}

func (m *Membership) complete() error {
	host, _, err := net.SplitHostPort(m.Listen)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "cluster address %q: %w", m.Listen, err).
			WithHint("write host:port, as in 10.0.0.1:%d", ClusterPort)
	}
	if m.Advertise == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return core.Errorf(core.CodeInvalid, "cluster address %q does not say where other machines reach this one", m.Listen).
			WithHint("add advertise = \"10.0.0.1:%d\" to the cluster block, or listen on one address", ClusterPort)
	}
	if m.Advertise != "" {
		if host, port, err := net.SplitHostPort(m.Advertise); err != nil || host == "" || port == "" ||
			net.ParseIP(host).IsUnspecified() {
			return core.Errorf(core.CodeInvalid, "advertised cluster address %q: it is not host:port", m.Advertise)
		}
	}
	for _, peer := range m.Peers {
		if host, port, err := net.SplitHostPort(peer); err != nil || host == "" || port == "" {
			return core.Errorf(core.CodeInvalid, "peers: %q is not host:port", peer).
				WithHint("write the cluster address of a member, as in 10.0.0.1:%d", ClusterPort)
		}
	}
	return m.completeRelay()
}

// completeRelay sets the address of the relay.
func (m *Membership) completeRelay() error {
	if m.Relay != "" {
		if _, _, err := net.SplitHostPort(m.Relay); err != nil {
			return core.Errorf(core.CodeInvalid, "relay address %q: %w", m.Relay, err).
				WithHint("write host:port, as in 10.0.0.1:%d", ClusterPort+1)
		}
		return nil
	}
	host, text, err := net.SplitHostPort(m.Listen)
	if err != nil {
		return err
	}
	port, err := strconv.Atoi(text)
	switch {
	case err != nil: // the name of a service
		port = ClusterPort + 1
	case port != 0: // otherwise the system chooses a port
		port++
	}
	m.Relay = net.JoinHostPort(host, strconv.Itoa(port))
	return nil
}

// ClusterPort is the default port for other members.
const ClusterPort = 4748

// ownDir returns the directory of the running binary, without symbolic links.
func ownDir() string {
	own, err := os.Executable()
	if err != nil {
		return ""
	}
	own, err = filepath.EvalSymlinks(own)
	if err != nil {
		return ""
	}
	return filepath.Dir(own)
}

// hostName derives the name of a node from the host name.
func hostName() (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("name of the node: %w", err)
	}
	name, _, _ := strings.Cut(strings.ToLower(host), ".")
	if core.CheckName("node", name) != nil {
		return "", core.Errorf(core.CodeInvalid, "the host's name %q cannot be a node's name", host).
			WithHint("give the node a name: -node n1, or node { name = \"n1\" } in the configuration")
	}
	return name, nil
}

// checkListen returns an error for an address that other machines can reach.
func checkListen(address string) error {
	if address == "" {
		return nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "API address %q: %w", address, err).
			WithHint("write host:port, as in 127.0.0.1:4747")
	}
	if ip := net.ParseIP(host); (ip != nil && ip.IsLoopback()) || host == "localhost" {
		return nil
	}
	return core.Errorf(core.CodeInvalid,
		"API address %q: a node without a cluster has no certificate, so its API only listens on loopback addresses",
		address).
		WithHint("use 127.0.0.1:4747; or add a cluster block, which one node may have as well, and run instar cluster init")
}
