package sandboxed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/state"
)

// prepare implements daemon.Sandbox.
func (r *run) prepare(ctx context.Context, s *state.State) ([]daemon.Target, error) {
	r.plan = drill.NewPlan(s.View(), &r.Order)
	if err := drill.CheckRoom(r.Dir, r.plan.Bytes(&r.Backup)); err != nil {
		return nil, err
	}
	if err := r.declare(s.View()); err != nil {
		return nil, err
	}
	if err := r.concealLiveData(s.View()); err != nil {
		return nil, err
	}
	if err := r.findUsers(ctx, s.View()); err != nil {
		return nil, err
	}
	if err := r.plan.Tame(ctx, s, r.users); err != nil {
		return nil, err
	}
	if err := r.prepareSources(ctx, s); err != nil {
		return nil, err
	}

	var specs []core.Spec
	for _, service := range r.plan.Open() {
		specs = append(specs, r.plan.TameSpec(service.Spec, r.users[service.Service]))
	}
	for _, d := range r.tamedSet(r.plan).Services {
		specs = append(specs, d.Spec)
	}
	if err := addAddresses(ctx, specs); err != nil {
		return nil, err
	}
	return r.startTargets(ctx, specs)
}

// permissions is the configuration of a compute target. It allows what production has allowed.
type permissions struct {
	UserIDs      string   `json:"uid_range,omitempty"`
	Users        []string `json:"allowed_users,omitempty"`
	Capabilities []string `json:"allowed_capabilities,omitempty"`
	Networks     []string `json:"allowed_networks,omitempty"`
	Sysctls      []string `json:"allowed_sysctls,omitempty"`
	NodeFiles    []string `json:"allowed_node_files,omitempty"`
}

func (p *permissions) target(driver string) daemon.Target {
	decode := func([]core.Attribute, bool) (json.RawMessage, error) { return json.Marshal(p) }
	return daemon.Target{Kind: core.DriverCompute, Driver: driver, Name: "local", Decode: decode}
}

func (p *permissions) allowContainer(w drill.Workload) {
	p.Capabilities = append(p.Capabilities, w.Capabilities...)
	p.Networks = append(p.Networks, w.Networks...)
	p.Sysctls = slices.AppendSeq(p.Sysctls, maps.Keys(w.Sysctls))
	for _, file := range w.NodeFiles {
		path, _, _ := strings.Cut(file, ":")
		p.NodeFiles = append(p.NodeFiles, path)
	}
}

// startTargets returns one target for each driver that the specs need.
func (r *run) startTargets(ctx context.Context, specs []core.Spec) ([]daemon.Target, error) {
	process := &permissions{UserIDs: r.userIDs()}
	docker := &permissions{Networks: slices.Clone(unsaved.BuiltInNetworks)}
	hasContainers := false
	for _, s := range specs {
		w := drill.WorkloadOf(&s)
		switch {
		case s.Compute.Driver == drill.DockerDriver:
			hasContainers = true
			docker.allowContainer(w)
		case hasUser(w.User):
			process.Users = append(process.Users, w.User)
		}
	}

	targets := []daemon.Target{
		process.target(drill.ProcessDriver), {Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: "local"},
	}
	if !hasContainers {
		return targets, nil
	}
	r.say("starting a container engine")
	return append(targets, docker.target(drill.DockerDriver)), startEngine(ctx, r.Dir, docker.Networks)
}

func hasUser(name string) bool {
	_, byName := user.Lookup(name)
	_, byID := user.LookupId(name)
	return byName == nil || byID == nil
}

// findUsers finds the users of processes. A service without one has that of its target, which is in the saved
// configuration of its node.
func (r *run) findUsers(ctx context.Context, v *state.View) error {
	r.users = map[string]string{}
	defaults := map[string]map[string]targetUsers{} // by node and target
	for _, s := range r.plan.Open() {
		if s.Spec.Compute.Driver != drill.ProcessDriver {
			continue
		}

		name := drill.WorkloadOf(&s.Spec).User
		if name == "" {
			var last core.Instance
			for _, inst := range state.Instances.By(v, state.ByService, s.Service) {
				last = inst
			}
			if defaults[last.Node] == nil {
				found, err := r.readDefaultUsers(ctx, last.Node)
				if err != nil {
					return fmt.Errorf("the configuration of node %s in the backup: %w", last.Node, err)
				}
				defaults[last.Node] = found
			}
			name = defaults[last.Node][last.Target].User
			r.users[s.Service] = name
			if r.keepsUser(s) {
				r.keptIDs = cmp.Or(r.keptIDs, defaults[last.Node][last.Target].IDs)
			}
			if name != "" {
				s.Note("it ran as " + name + ", the user of its target, which a new node must have")
			}
		}

		if name != "" && !hasUser(name) {
			s.Fail(core.Failure{Message: fmt.Sprintf("the machine of the drill has no user %q", name)})
		}
	}
	return nil
}

// targetUsers are attributes of a target of the process driver.
type targetUsers struct {
	User string  `json:"user"`
	IDs  idRange `json:"uid_range"`
}

// readDefaultUsers returns the users of a node's targets of the process driver, by their names.
func (r *run) readDefaultUsers(ctx context.Context, node string) (map[string]targetUsers, error) {
	users := map[string]targetUsers{}
	i := slices.IndexFunc(r.Backup.Parts, func(p core.BackupPart) bool { return p.Service == "" && p.Node == node })
	if i < 0 {
		return users, nil
	}

	dir := filepath.Join(r.Dir, fmt.Sprint("node-", i))
	if err := r.repository().Restore(ctx, r.Backup.Parts[i].Snapshot, dir, false); err != nil {
		return nil, err
	}
	if files, _ := filepath.Glob(filepath.Join(dir, "*")); len(files) == 1 { // a single file may have any name
		dir = files[0]
	}
	config, err := nodeconfig.Load(dir)
	if err != nil {
		return nil, err
	}

	for _, t := range config.Targets {
		if t.Driver != drill.ProcessDriver {
			continue
		}
		attributes, err := t.Decode(nil, false)
		if err != nil {
			return nil, err
		}
		var found targetUsers
		if err := json.Unmarshal(attributes, &found); err != nil {
			return nil, err
		}
		users[t.Name] = found
	}
	return users, nil
}
