package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/deploy/build"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// releaseVariable is a variable of a one-shot service that names the releases before which it has run. A new value is
// a new revision, whose rollout runs the task.
const releaseVariable = "COMPOSE_RUNS_BEFORE"

// keepReleaseMarks lets each one-shot service of a set stay as it is in the cluster.
func (p *composeProject) keepReleaseMarks(set *core.Set) {
	for name := range p.result.Awaited {
		setReleaseMark(findDeclared(set, name), p.options.Existing[name].Env[releaseVariable])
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

// repeatOneShots lets the one-shot services run again whose dependents a plan releases. It reports whether there are
// any. Compose runs them with each up, and their input, such as a folder of migrations, is no part of a revision.
func (p *composeProject) repeatOneShots(set *core.Set, plan *core.Plan) (hasChanged bool) {
	released := map[string]int{}
	for _, sp := range plan.Services {
		if sp.Action != core.ActionNone && sp.Action != core.ActionScale {
			released[sp.Service] = sp.To
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.result.Awaited)) {
		var releases []string
		for _, dependent := range p.result.Awaited[name] {
			if revision, isReleased := released[dependent]; isReleased {
				releases = append(releases, fmt.Sprintf("revision %d of %s", revision, dependent))
			}
		}
		if _, runs := released[name]; runs || releases == nil {
			continue
		}

		d, mark := findDeclared(set, name), english.Some(releases, 3)
		if mark == d.Spec.Env[releaseVariable] { // after a rollback
			mark += ", again"
		}
		setReleaseMark(d, mark)
		hasChanged = true
	}
	return hasChanged
}

// findBlankPasswords learns which variables with the name of a password have a value neither in the files nor in the
// cluster. They are empty, as under Compose.
func (p *composeProject) findBlankPasswords(ctx context.Context, api *client.Client) error {
	isBlank := map[string]bool{}
	for _, secret := range p.result.Secrets {
		if secret.Unset == "" {
			continue
		}

		known, err := api.Secret(ctx, secret.Name)
		if err != nil && !core.IsNotFound(err) && core.CodeOf(err) != core.CodeDenied { // the plan checks the rights
			return err
		}
		isEmpty := err == nil && known.Secret.Value == 0
		if before, isSeen := isBlank[secret.Unset]; before || !isSeen {
			isBlank[secret.Unset] = core.IsNotFound(err) || isEmpty
		}
	}

	maps.DeleteFunc(isBlank, func(_ string, is bool) bool { return !is })
	p.options.Blank = slices.Sorted(maps.Keys(isBlank))
	return nil
}

// findFailingChecks learns which containers of Compose fail their healthcheck, on the engine of this machine. Compose
// lets clients reach them anyway.
func (p *composeProject) findFailingChecks(ctx context.Context) {
	isNew := func(name string) bool { return p.options.Existing[name].Compute.Driver == "" }
	if slices.ContainsFunc(p.result.Services, isNew) && strings.Contains(string(p.result.HCL), `health "command"`) {
		p.options.Failing = build.FindFailingChecks(ctx, p.result.ComposeName)
	}
}
