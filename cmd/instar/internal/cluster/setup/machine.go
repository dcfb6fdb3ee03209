package setup

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // for the script
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/core"
)

//go:embed facts.sh
var factsScript string

// dataScript prints the facts of the data directory $1.
const dataScript = `[ ! -e "$1/cluster.json" ] || echo "membership $(base64 -w 0 "$1/cluster.json")"
[ ! -d "$1/store" ] || echo "store yes"
echo "time $(date +%s)"`

// machine has the facts of a machine.
type machine struct {
	destination string // for ssh
	name        string // of its node
	processor   string // as uname prints it
	format      string // of its packages: deb or rpm
	hasSystemd  bool
	hasDocker   bool
	isWitness   bool          // the command line says so
	clock       time.Duration // how far it is ahead of this machine's
	reachedAt   netip.Addr    // by ssh
	addresses   []netip.Prefix
	lacks       []string // the packages of programs that instar drives

	version      string // of the program instard; empty: it is not installed
	isIncomplete bool   // an installation has failed, or was interrupted
	isRunning    bool
	offer        *offer // nil: no package was given

	config     config
	isEdited   bool // the configuration is not that of the package
	hasStore   bool
	membership *membership // nil: it has not joined a cluster
}

// membership is the file cluster.json of a node.
type membership struct {
	Phase string    `json:"phase"`
	Node  string    `json:"node"`
	Name  string    `json:"name"`
	ID    string    `json:"id"` // empty while the cluster is being created
	Role  core.Role `json:"role"`
}

// isVoter reports whether root on the machine is an administrator of a cluster.
func (m *machine) isVoter() bool { return m.membership != nil && m.membership.Role != core.RoleWorker }

// hasInstar reports whether up leaves the package of the machine alone.
func (m *machine) hasInstar() bool {
	return m.version != "" && (!m.isIncomplete || m.membership != nil)
}

// inspectAll returns the machines that answer, and the errors of the others.
func (s *session) inspectAll(ctx context.Context, destinations []string) (all []*machine, failures error) {
	for _, destination := range destinations {
		m, err := s.inspect(ctx, destination)
		if err == nil {
			all = append(all, m)
		}
		failures = errors.Join(failures, err)
	}
	return all, failures
}

func (s *session) inspect(ctx context.Context, destination string) (*machine, error) {
	script := remote.Script{Title: "inspect the machine", Text: factsScript}
	if file := s.packageFor(destination); file != nil {
		script.Args, script.Input = []string{file.format}, bytes.NewReader(file.head)
	}
	out, err := s.shell.Run(ctx, destination, script)
	if err != nil {
		return nil, err
	}
	m := &machine{destination: destination}
	if err := m.readSystem(parseFacts(out)); err != nil {
		return nil, fmt.Errorf("%s: %w", destination, err)
	}
	out, err = s.shell.Run(ctx, destination,
		remote.Script{Title: "inspect the data directory", Text: dataScript, Args: []string{m.config.dataDir}})
	if err != nil {
		return nil, err
	}
	if err := m.readData(parseFacts(out)); err != nil {
		return nil, fmt.Errorf("%s: %w", destination, err)
	}
	return m, nil
}

func parseFacts(out string) map[string]string {
	facts := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		facts[name] = value
	}
	return facts
}

func (m *machine) readSystem(facts map[string]string) error {
	m.hasSystemd, m.hasDocker, m.isEdited = facts["systemd"] != "", facts["docker"] != "", facts["edited"] != ""
	m.version, m.isRunning = facts["version"], facts["service"] == "active"
	m.processor, m.format, m.lacks = facts["machine"], facts["format"], strings.Fields(facts["lacks"])
	m.isIncomplete = slices.Contains([]string{"half-installed", "unpacked", "half-configured"}, facts["dpkg"])
	if words := strings.Fields(facts["connection"]); len(words) == 4 {
		ip, _ := netip.ParseAddr(words[2]) // without one, the plan asks for -network
		m.reachedAt = ip.Unmap()
	}
	for word := range strings.FieldsSeq(facts["addresses"]) {
		if prefix, err := netip.ParsePrefix(word); err == nil {
			m.addresses = append(m.addresses, prefix)
		}
	}
	if offered, has := facts["offered"]; has {
		m.offer = &offer{ownProcessor: facts["processor"], installed: facts["installed"], isOlder: facts["older"] != ""}
		if words := strings.Fields(offered); len(words) == 3 {
			m.offer.name, m.offer.processor, m.offer.version = words[0], words[1], words[2]
		}
	}
	m.config = packaged
	text, err := base64.StdEncoding.DecodeString(facts["config"])
	if err == nil && len(text) > 0 {
		m.config, err = parseConfig(text)
	}
	host, _, _ := strings.Cut(strings.ToLower(facts["host"]), ".")
	m.name = cmp.Or(m.config.node, host)
	return err
}

func (m *machine) readData(facts map[string]string) error {
	seconds, err := strconv.ParseInt(facts["time"], 10, 64)
	if err != nil {
		return fmt.Errorf("read the clock: %w", err)
	}
	m.clock, m.hasStore = time.Until(time.Unix(seconds, 0)), facts["store"] != ""
	encoded, isMember := facts["membership"]
	if !isMember {
		return nil
	}
	m.membership = &membership{}
	err = json.NewDecoder(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded))).Decode(m.membership)
	if err != nil {
		return fmt.Errorf("%s/cluster.json is damaged: %w", m.config.dataDir, err)
	}
	m.name = m.membership.Node
	return nil
}

// command returns the script that runs the client on the machine. It names the socket, because root may have a context
// of another cluster.
func (m *machine) command(args ...string) remote.Script {
	return remote.Script{
		Title: "instar " + strings.Join(args, " "), Text: `instar "$@"`,
		Args: append([]string{"-address", "unix://" + m.config.socket}, args...),
	}
}

// ask runs the client on a machine, and decodes its answer.
func ask[T any](ctx context.Context, s *session, m *machine, args ...string) (*T, error) {
	script := m.command(append(args, "-o", "json")...)
	out, err := s.shell.Run(ctx, m.destination, script)
	if err != nil {
		return nil, err
	}
	var answer T
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		return nil, fmt.Errorf("%s: %s: %w", m.destination, script.Title, err)
	}
	return &answer, nil
}

// clusterStatus asks the members that run, until one knows a leader. Otherwise it returns the last answer.
func (s *session) clusterStatus(ctx context.Context, machines []*machine) (last *core.ClusterStatus, _ error) {
	failure := errors.New("instard does not run as a member of a cluster on any of the machines")
	for _, m := range machines {
		if m.membership == nil || !m.isRunning {
			continue
		}
		status, err := ask[core.ClusterStatus](ctx, s, m, "cluster", "status")
		switch {
		case err != nil:
			failure = err
		case status.Leader != "":
			return status, nil
		default:
			last = status
		}
	}
	if last == nil {
		return nil, failure
	}
	return last, nil
}

// memberOf returns the member with a name, or nil.
func memberOf(status *core.ClusterStatus, name string) *core.MemberView {
	for i := range status.Members {
		if status.Members[i].Member.Name == name {
			return &status.Members[i]
		}
	}
	return nil
}

// checkReady returns why a node does not do its part in the cluster.
func checkReady(status *core.ClusterStatus, name string) error {
	switch m := memberOf(status, name); {
	case m == nil:
		return fmt.Errorf("%s is not a member of the cluster", name)
	case !m.Reachable || m.Replica == nil:
		return fmt.Errorf("%s is unreachable", name)
	case m.Replica.Leader == "":
		return fmt.Errorf("%s has no leader", name)
	case m.Status != nil && m.Status.State != core.NodeReady:
		return fmt.Errorf("%s is %s", name, m.Status.Text())
	case m.Member.Role == core.RoleVoter && !m.Voter:
		return fmt.Errorf("%s does not vote yet", name)
	}
	return nil
}

// checkDistinct refuses members of several clusters, and machines with the same name.
func checkDistinct(machines []*machine) error {
	for i, a := range machines {
		for _, b := range machines[i+1:] {
			switch {
			case a.membership != nil && b.membership != nil && a.membership.ID != b.membership.ID:
				return fmt.Errorf("%s and %s are members of different clusters", a.destination, b.destination)
			case a.name == b.name:
				return fmt.Errorf("%s and %s both have the name %s; list each machine once, and give each its own host name",
					a.destination, b.destination, a.name)
			}
		}
	}
	return nil
}

// locked makes the next run wait for a command that outlives an interrupted one.
const locked = "flock -o /run/instar-setup.lock "

// restartScript restarts instard. If that fails, it prints the reason.
const restartScript = locked + `systemctl restart instard || { journalctl -q -u instard -n 12 -o cat >&2; exit 1; }`
