package setup

import (
	"context"
	_ "embed" // for the script
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/internal/trial"
	"github.com/instarhq/instar/core"
)

//go:embed configure.sh
var configurationScript string

// nodeChange is a machine with its configuration, and the one that it gets.
type nodeChange struct {
	*machine
	settings.Node
	text      []byte
	trials    trial.State
	canTry    bool
	isPublic  bool   // every user of the machine can read its file
	arguments string // of the running instard

	wanted        settings.Settings
	wantedText    []byte
	origins       map[int]settings.Place // of the lines of wantedText
	changes       []settings.Change
	reverts       bool     // wanted is the file from before its last change
	restartReason string   // why it must restart even without changes
	unused        []string // binaries that were sent, and that no file of the machine has pinned yet

	before      *health   // nil: its change has not begun
	started     time.Time // of the instard that the change replaces
	isConfirmed bool      // the machine has kept the change of this run
}

func machinesOf(nodes []*nodeChange) (machines []*machine) {
	for _, n := range nodes {
		machines = append(machines, n.machine)
	}
	return machines
}

func (r *configurer) unlisted() []string {
	if r.status == nil {
		return nil
	}
	return unlisted(r.status, machinesOf(r.nodes))
}

// findNodes locks and reads the machines of the command line, or else all members.
func (r *configurer) findNodes(ctx context.Context) error {
	machines, err := r.findMachines(ctx)
	if err != nil {
		return err
	}

	// Two operators lock the machines in the same order, so one of them gets all.
	slices.SortFunc(machines, func(a, b *machine) int { return strings.Compare(a.name, b.name) })
	for _, m := range machines {
		n, err := r.lockNode(ctx, m)
		if err != nil {
			return withHint(err, nothingChanged)
		}
		r.nodes = append(r.nodes, n)
	}

	if err := r.readCluster(ctx, machines); err != nil {
		return withHint(err, nothingChanged)
	}
	return nil
}

func (r *configurer) findMachines(ctx context.Context) ([]*machine, error) {
	if len(r.listed) == 0 {
		machines, _, err := r.findSavedMembers(ctx, "list the machines at the end of the command:")
		return machines, err
	}

	destinations, err := remote.Destinations(r.listed)
	if err != nil {
		return nil, err
	}
	machines, err := r.inspectAll(ctx, destinations)
	if err := errors.Join(err, checkDistinct(machines)); err != nil {
		return nil, withHint(err, nothingChanged)
	}
	return machines, nil
}

func (r *configurer) lockNode(ctx context.Context, m *machine) (*nodeChange, error) {
	if m.version == "" {
		return nil, fmt.Errorf("%s: instar is not installed; `instar cluster up` adds a machine", m.destination)
	}
	if err := r.shell.Lock(m.destination, "/run/instar-configure.lock"); err != nil {
		return nil, err
	}

	n, err := r.readNode(ctx, m)
	if err != nil || n.trials.Open == nil {
		return n, err
	}

	r.Say("%s: a change by %s is not confirmed. The machine undoes it within %s, or at once with: instard try -undo\n",
		m.name, n.trials.Open.User, n.trials.Open.Timeout)
	err = r.await(ctx, m.name, func(ctx context.Context) error {
		n, err = r.readNode(ctx, m)
		if err == nil && n.trials.Open != nil {
			return errors.New("its trial is still open")
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	fresh, err := r.inspect(ctx, m.destination)
	if err != nil {
		return nil, err
	}
	*m = *fresh
	return n, nil
}

func (s *session) readNode(ctx context.Context, m *machine) (*nodeChange, error) {
	out, err := s.shell.Run(ctx, m.destination, remote.Script{
		Title: "read " + configFile, Text: configurationScript, Args: []string{configFile, configFile + trial.StateSuffix},
	})
	if err != nil {
		return nil, err
	}

	facts := parseFacts(out)
	n := &nodeChange{machine: m, canTry: facts["tries"] != "", arguments: facts["arguments"]}
	n.Node = settings.Node{Name: m.name, IsVoter: m.membership == nil || m.isVoter(), Stamp: facts["stamp"]}
	if encoded, has := facts["trials"]; has {
		err := json.NewDecoder(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded))).Decode(&n.trials)
		if err != nil {
			return nil, fmt.Errorf("%s: %s is damaged: %w", m.destination, configFile+trial.StateSuffix, err)
		}
	}

	n.text, err = base64.StdEncoding.DecodeString(facts["config"])
	if err != nil || len(n.text) == 0 {
		return nil, fmt.Errorf("%s: %s is missing or empty", m.destination, configFile)
	}

	mode, _ := strconv.ParseUint(facts["mode"], 8, 32) // stat has printed it
	n.isPublic, n.Run = mode&0o004 != 0, n.trials.Last().Run
	n.Known, _ = settings.Parse(configFile, n.trials.Known) // what cannot be read counts as edited
	if len(n.trials.Known) == 0 {
		n.Known = nil
	}

	n.Current, err = settings.Parse(m.name+":"+configFile, n.text)
	return n, err
}

// readCluster reads the members and the drivers.
func (r *configurer) readCluster(ctx context.Context, machines []*machine) (err error) {
	r.mask, err = r.readMask(ctx, machines)
	if err != nil || len(machines) == 1 && machines[0].config.address == "" {
		return err
	}

	r.status, err = r.clusterStatus(ctx, machines)
	if err != nil {
		return err
	}
	for _, n := range r.nodes {
		member := memberOf(r.status, n.Name)
		if n.membership == nil || member == nil {
			return fmt.Errorf("%s is not a member of the cluster; `instar cluster up` adds it", n.destination)
		}
		n.IsVoter = member.Member.Role == core.RoleVoter
	}
	return nil
}

// hasState reports whether instard runs, and does not wait for a cluster.
func (m *machine) hasState() bool {
	return m.isRunning && (m.membership != nil || m.config.address == "")
}

// firstRunning returns a machine that can answer questions about the cluster, or nil.
func firstRunning(machines []*machine) *machine {
	for _, m := range machines {
		if m.hasState() {
			return m
		}
	}
	return nil
}

func (s *session) readMask(ctx context.Context, machines []*machine) (settings.Mask, error) {
	m := firstRunning(machines)
	if m == nil {
		return nil, nil
	}
	return s.listDrivers(ctx, m)
}

func (s *session) listDrivers(ctx context.Context, m *machine) (drivers []core.Driver, _ error) {
	views, err := ask[[]core.DriverView](ctx, s, m, "driver", "list")
	if err != nil {
		return nil, err
	}
	for _, view := range *views {
		drivers = append(drivers, view.Driver)
	}
	return drivers, nil
}
