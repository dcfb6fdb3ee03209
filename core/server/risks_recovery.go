package server

import (
	"iter"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
)

// recoveryRisks returns what a restore has left for an operator: lost secrets, unknown instances and paused sources.
func (s *server) recoveryRisks(v *state.View) (out []core.Risk) {
	for _, name := range s.lostSecrets(v) {
		out = append(out, risk(core.SeverityCritical,
			"instar secret recover SNAPSHOT -recovery-key FILE, or set it again: instar secret set "+name+" < FILE",
			"secret %s is lost: its key is missing, so no instance that uses it can start", name))
	}
	byService := map[string][]string{}
	for _, f := range findings.Unknown(v) {
		byService[f.Service] = append(byService[f.Service], f.Instance+" on "+f.Node)
	}
	for _, service := range slices.Sorted(maps.Keys(byService)) {
		out = append(out, risk(core.SeverityWarning, "to stop all unknown instances: "+findings.StopUnknownCommand,
			"service %s has running instances that are unknown since a restore: %s", service, listSome(byService[service])))
	}
	for _, name := range findings.PausedSources(v) {
		out = append(out, risk(core.SeverityWarning, "to apply its branch again: instar source resume "+name,
			"source %s is paused since a restore", name))
	}
	return out
}

// lostSecrets returns the names of the secrets that have a needed value without a key.
func (s *server) lostSecrets(v *state.View) (names []string) {
	if s.SecretKeys == nil {
		return nil
	}
	return s.SecretKeys.LostNames(v)
}

// withUnknown adds the unknown instances that keep selects to a list of instances, which stays sorted by id.
func withUnknown(v *state.View, known iter.Seq2[string, core.InstanceView], keep func(core.Instance) bool) iter.Seq2[string, core.InstanceView] {
	unknown := findings.Unknown(v)
	if len(unknown) == 0 {
		return known
	}
	all := maps.Collect(known)
	for i := range unknown {
		f := &unknown[i]
		inst := core.Instance{
			Format: core.Format, ID: f.Instance, Service: f.Service, Node: f.Node, Driver: f.Driver, Target: f.Target,
			Desired: core.DesiredRun, Created: f.Found, Reason: f.Detail,
		}
		if f.Destroy {
			inst.Desired = core.DesiredDestroy
		}
		status := core.InstanceStatus{
			Format: core.Format, ID: f.Instance, Service: f.Service, Node: f.Node, Phase: core.InstanceRunning,
			Addresses: f.Addresses, Updated: f.Found,
		}
		if _, isKnown := all[inst.ID]; !isKnown && keep(inst) {
			all[inst.ID] = core.InstanceView{Instance: inst, Status: &status, Unknown: true}
		}
	}
	return func(yield func(string, core.InstanceView) bool) {
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if !yield(id, all[id]) {
				return
			}
		}
	}
}
