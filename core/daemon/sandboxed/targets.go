package sandboxed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/user"
	"path/filepath"
	"slices"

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
	if err := r.plan.Tame(ctx, s, r.Drivers, r.users); err != nil {
		return nil, err
	}
	if err := r.prepareSources(ctx, s); err != nil {
		return nil, err
	}

	var specs []core.Spec
	for _, service := range r.plan.Open() {
		specs = append(specs, r.plan.TameSpec(r.Drivers, service.Spec, r.users[service.Service]))
	}
	for _, d := range r.tamedSet(r.plan).Services {
		specs = append(specs, d.Spec)
	}
	if err := addAddresses(ctx, specs); err != nil {
		return nil, err
	}
	return r.startTargets(ctx, specs)
}

func (r *run) isProcess(s *core.Spec) bool { return r.Drivers.Of(s).Can(core.CapProcesses) }

// startTargets returns one target for each driver that the drill needs, and whose backend has started.
func (r *run) startTargets(ctx context.Context, specs []core.Spec) ([]daemon.Target, error) {
	used := map[*core.Driver][]core.Spec{}
	for _, s := range r.plan { // the data of a service is restored also if it does not run
		if d := r.Drivers.Of(&s.Spec); drill.CanRun(d) && !d.Can(core.CapContainers) && !d.Can(core.CapGuests) {
			used[d] = nil
		}
	}

	var networks []string
	for _, s := range specs {
		d := r.Drivers.Of(&s)
		used[d] = append(used[d], s)
		if d.Can(core.CapContainers) {
			networks = slices.Concat(networks, unsaved.BuiltInNetworks, drill.WorkloadOf(&s).Networks)
		}
	}

	for _, b := range r.backends(ctx, networks) {
		if err := r.startFor(used, b); err != nil {
			return nil, err
		}
	}

	targets := []daemon.Target{{Kind: core.DriverTraffic, Driver: core.LinkDriver, Name: "local"}}
	for d, its := range used {
		config := r.targetConfig(d, its)
		decode := func([]core.Attribute, bool) (json.RawMessage, error) { return json.Marshal(config) }
		targets = append(targets, daemon.Target{Kind: core.DriverCompute, Driver: d.Name, Name: "local", Decode: decode})
	}
	return targets, nil
}

// targetConfig returns the configuration of a compute target. It allows what production has allowed.
func (r *run) targetConfig(d *core.Driver, specs []core.Spec) map[string]any {
	lists := map[string][]string{}
	if list := d.WorkloadAttribute("networks").AllowedBy; list != "" && d.Can(core.CapContainers) {
		lists[list] = slices.Clone(unsaved.BuiltInNetworks)
	}
	for _, s := range specs {
		for list, entries := range drill.Grants(d, &s) {
			lists[list] = append(lists[list], entries...)
		}
	}

	config := map[string]any{}
	for _, a := range d.Target {
		switch {
		case lists[a.Name] != nil:
			config[a.Name] = lists[a.Name]
		case a.Name == "uid_range" && d.Can(core.CapProcesses):
			config[a.Name] = r.userIDs()
		case guestTarget[a.Name] != "" && d.Can(core.CapGuests):
			config[a.Name] = guestTarget[a.Name]
		}
	}
	return config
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
		if !r.isProcess(&s.Spec) {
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
			target := defaults[last.Node][last.Driver+"/"+last.Target]
			name = target.User
			r.users[s.Service] = name
			if r.keepsUser(s) {
				r.keptIDs = cmp.Or(r.keptIDs, target.IDs)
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

// targetUsers are attributes of a target for processes.
type targetUsers struct {
	User string  `json:"user"`
	IDs  idRange `json:"uid_range"`
}

// readDefaultUsers returns the users of a node's targets for processes, by DRIVER/NAME.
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
		if t.Kind != core.DriverCompute || !r.isProcess(&core.Spec{Compute: core.Compute{Driver: t.Driver}}) {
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
		users[t.Driver+"/"+t.Name] = found
	}
	return users, nil
}
