package compose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// releaseVariable is a variable of a one-shot service that names the releases before which it has run. A new value is
// a new revision, whose rollout runs the task.
const releaseVariable = "COMPOSE_RUNS_BEFORE"

// KeepReleaseMarks lets each one-shot service of a set stay as it is in the cluster.
func (p *Project) KeepReleaseMarks(set *core.Set) {
	for name := range p.Conversion.Awaited {
		if d := FindDeclared(set, name); d != nil {
			setReleaseMark(d, p.Options.Existing[name].Env[releaseVariable])
		}
	}
}

func setReleaseMark(d *core.Declared, mark string) {
	if mark == "" {
		return
	}
	env := map[string]string{releaseVariable: mark}
	for name, value := range d.Spec.Env {
		if name != releaseVariable {
			env[name] = value
		}
	}
	d.Spec.Env = env
}

// RepeatOneShots lets the one-shot services of a set run again whose dependents a plan releases, and returns their
// names. Compose runs them with each up, and their input, such as a folder of migrations, is no part of a revision.
func (p *Project) RepeatOneShots(set *core.Set, plan *core.Plan) (repeated []string) {
	released := map[string]int{}
	for _, sp := range plan.Services {
		if sp.Action != core.ActionNone && sp.Action != core.ActionScale {
			released[sp.Service] = sp.To
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.Conversion.Awaited)) {
		var releases []string
		for _, dependent := range p.Conversion.Awaited[name] {
			if revision, isReleased := released[dependent]; isReleased {
				releases = append(releases, fmt.Sprintf("revision %d of %s", revision, dependent))
			}
		}
		if _, runs := released[name]; runs || releases == nil {
			continue
		}

		d, mark := FindDeclared(set, name), english.Some(releases, 3)
		if mark == d.Spec.Env[releaseVariable] { // after a rollback
			mark += ", again"
		}
		setReleaseMark(d, mark)
		repeated = append(repeated, name)
	}
	return repeated
}
