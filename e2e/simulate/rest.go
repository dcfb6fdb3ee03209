package simulate

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	logjudge "github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// quiet is how long the log must not grow (I14).
const quiet = 3 * time.Second

// comeToRest heals all faults. Then each service must serve what is allowed, or be named with a cause, and the log must
// rest.
func (p *player) comeToRest(ctx context.Context) error {
	if err := errors.Join(p.heal(ctx, ""), p.clockRight(ctx, ""), p.collect(true)); err != nil {
		return err
	}
	if p.isBadDay {
		if err := p.followStatus(ctx, ""); err != nil {
			return err
		}
	}
	for deadline := time.Now().Add(p.patience); ; {
		if err := p.visitAll(ctx, &claim{}); err != nil {
			return err
		}
		unrest := p.findUnrest(ctx)
		if unrest == nil {
			break
		}
		if time.Now().After(deadline) || retry.Pause(ctx, time.Second) != nil {
			return unrest
		}
	}
	if _, trace, found := strings.Cut(p.logs(), "\ngoroutine "); found {
		return violated("panic", "%.1000s", trace)
	}
	return errors.Join(p.visitAll(ctx, &claim{}), p.judgeLog(ctx))
}

// findUnrest returns what is a violation if it lasts.
func (p *player) findUnrest(ctx context.Context) error {
	api := p.api()
	if recovery, err := api.Recovery(ctx); err == nil && recovery.Approved.IsZero() {
		if _, err := p.typeCommand(ctx, approval, approval); err != nil {
			return err
		}
		return violated("recovery", "it cannot be approved")
	}
	status, err := api.Status(ctx)
	if err != nil {
		return violated("daemon", "there is no status: %v", err)
	}
	for _, service := range services {
		if p.isBadDay && len(p.custody.usable(p.survey(ctx))) == 0 {
			break // the losses have taken all data
		}
		if p.wasBrokenUnseen(&status, service) {
			continue
		}
		for at := range p.nodes {
			a, _ := p.ask(ctx, p.sound(at), service, "", quiet) // without an answer it names no service
			if err := p.judge.seeAtRest(&status, service, a); err != nil {
				return err
			}
		}
	}
	if err := p.judgeEventsAtRest(ctx, &status); err != nil {
		return err
	}
	if err := retry.Pause(ctx, quiet); err != nil {
		return err
	}
	if health, err := api.Health(ctx); err != nil || health.Seq != status.Seq {
		return violated("rest", "the log has grown from %d to %d records in %s", status.Seq, health.Seq, quiet)
	}
	if p.isBadDay {
		return p.judgeBackups(ctx)
	}
	return nil
}

// wasBrokenUnseen reports whether the status quotes a program that the operator has told to fail, and that no rollout
// could try, because the service was scaled to 0.
func (p *player) wasBrokenUnseen(status *core.Status, service string) bool {
	return slices.Contains(p.untried.broken, service) && slices.ContainsFunc(status.Risks, func(r core.Risk) bool {
		return r.Code == core.ProblemCrashLoop && r.Service == service && r.Cause != nil &&
			strings.Contains(strings.Join(r.Cause.Logs, "\n"), "cannot start, as declared")
	})
}

var approval = parseStep("admin@n1 instar recovery approve -yes")

// seeAtRest compares what a customer of a service gets, which may be nothing, with the status.
func (j *judge) seeAtRest(status *core.Status, service string, a answer) error {
	s := j.services[service]
	i := slices.IndexFunc(status.Services, func(v core.ServiceView) bool { return v.Service.Name == service })
	switch {
	case i < 0 && (s.exists || a.Service == service && !isNamed(status, service)):
		return violated("status", "%s is not in the status", service)
	case i < 0:
		return nil
	}
	view := &status.Services[i]
	isExplained := view.Waiting != "" || len(view.Troubles) > 0 || view.Service.Unplaced != nil || isNamed(status, service)
	if view.Rollout != nil && !view.Rollout.Rollout.Phase.Over() && view.Rollout.Rollout.Phase != core.RolloutRetiring {
		if isExplained || waitsForPerson(status, service) {
			return nil
		}
		return violated("rollout", "that of %s stays %s", service, view.Rollout.Rollout.Phase)
	}
	switch {
	case a.Service == "" && !isExplained && view.Service.Count > 0 && view.Service.Active > 0:
		return violated("down", "%s does not answer, and the status has no cause", service)
	case a.Service != service:
	case a.Revision != view.Service.Active && !isExplained:
		return violated("status", "revision %d of %s answers; the status has %d", a.Revision, service, view.Service.Active)
	case !slices.Contains(s.version.allowed(), a.Version):
		return violated("version", "%s has version %s; allowed: %v", service, a.Version, s.version.allowed())
	case !slices.Contains(s.secret.allowed(), a.Secret):
		return violated("secret", "%s has the secret %s; allowed: %v", service, a.Secret, s.secret.allowed())
	case a.Callee == "unreachable" && slices.ContainsFunc(status.Services, isHealthyDatabase) && !isExplained:
		return violated("calls", "%s does not reach %s, which is healthy", service, db)
	}
	return nil
}

func isHealthyDatabase(v core.ServiceView) bool { return v.Service.Name == db && v.Healthy > 0 }

// symptoms only say that a service does not work. After all faults are healed, they excuse nothing.
var symptoms = []core.ProblemCode{
	core.ProblemCrashLoop, core.ProblemUnhealthy, core.ProblemInstanceUnreachable, core.ProblemCalleeDown,
	core.ProblemRequestsFail, core.ProblemRolloutFailed, core.ProblemRolloutWaits, core.ProblemRouteFails,
	core.ProblemTaskFailed, core.ProblemTaskMissed, core.ProblemVolumeSnapshot, core.ProblemDrift,
	core.ProblemNotServing, core.ProblemWritesLost, core.ProblemCopyDiffered, core.ProblemNotDestroyed,
}

func isNamed(status *core.Status, service string) bool {
	return slices.ContainsFunc(status.Risks, func(r core.Risk) bool {
		return strings.Contains(r.Message, service) && !slices.Contains(symptoms, r.Code)
	})
}

// waitsForPerson reports whether the rollout of a service, or of its environment, is paused or needs an approval.
func waitsForPerson(status *core.Status, service string) bool {
	together := []string{web, api}
	return slices.ContainsFunc(status.Services, func(v core.ServiceView) bool {
		matters := v.Service.Name == service ||
			slices.Contains(together, service) && slices.Contains(together, v.Service.Name)
		if !matters || v.Rollout == nil {
			return false
		}
		r := &v.Rollout.Rollout
		return r.Phase == core.RolloutApproving || r.Canary != nil && r.Canary.Paused != ""
	})
}

// judgeLog checks the invariants that the audit log shows.
func (p *player) judgeLog(ctx context.Context) error {
	records, err := logjudge.Read(ctx, p.api())
	if err != nil {
		return err
	}
	found, err := logjudge.All(records)
	if len(found) > 0 {
		return violated("log", "%s", found[0])
	}
	return err
}
