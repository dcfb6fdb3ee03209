package losses

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/targets"
)

// ofTargets returns the shared targets in use that only the lost node can manage.
func (l *loss) ofTargets() (out []core.Risk) {
	for _, v := range targets.Shared(l.View) {
		if v.Node == l.node && len(v.Services) > 0 && !l.hasOtherManager(&v) {
			out = append(out, finding(core.LossTarget, core.SeverityWarning,
				core.Hintf("copy its block to another node with `%s`", core.Command("cluster configure", "DIR")),
				"no other node can manage target %s: nothing would be deployed or replaced there", v.ID)...)
		}
	}
	return out
}

func (l *loss) hasOtherManager(v *core.TargetView) bool {
	for node, t := range targets.On(l.View, v.ID) {
		if _, differs := v.Others[node]; t.Healthy && !differs && l.survives(node) {
			return true
		}
	}
	return false
}
