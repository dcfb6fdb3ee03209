package patching

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

var vulnerabilityID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:~+-]{2,99}$`)

func checkTriage(t *core.Triage, now time.Time) error {
	if !vulnerabilityID.MatchString(t.Vulnerability) {
		return core.Errorf(core.CodeInvalid, "%q is not a valid id of a vulnerability (example: CVE-2021-44228)",
			t.Vulnerability).WithHint("`%s` lists them", core.Command("vulnerabilities"))
	}
	if t.Service != "" {
		if err := core.CheckName("service", t.Service); err != nil {
			return err
		}
	}
	switch {
	case strings.TrimSpace(t.Reason) == "":
		return core.Errorf(core.CodeInvalid, "a decision needs a reason").WithHint("-reason TEXT")
	case t.Status == core.TriageNotAffected && t.Until.IsZero():
	case t.Status != core.TriageAccepted && t.Status != core.TriageNotAffected:
		return core.Errorf(core.CodeInvalid, "%q is not a valid decision (%s or %s)",
			t.Status, core.TriageAccepted, core.TriageNotAffected)
	case t.Until.IsZero():
		return core.Errorf(core.CodeInvalid, "an accepted vulnerability needs an end").
			WithHint("-until 30d, or -until 2026-12-31; if it cannot be exploited here, use not-affected")
	case !t.Until.After(now):
		return core.Errorf(core.CodeInvalid, "the time %s is in the past", t.Until.Format(time.RFC3339))
	case t.Until.Sub(now) > compliance.MaxExceptionTime:
		return core.Errorf(core.CodeInvalid, "a decision can be valid for at most %d days",
			compliance.MaxExceptionTime/24/time.Hour).WithHint("decide again then")
	}
	return nil
}

// Decide stores a decision about a vulnerability. It replaces an earlier decision about the same vulnerability, service
// and package, also under another id.
func (f *Feature) Decide(ctx context.Context, meta core.Meta, t core.Triage) (core.TriageMade, error) {
	if err := mayDecide(ctx, t.Service); err != nil {
		return core.TriageMade{}, err
	}
	if err := state.CheckNotEnsemble(f.State.View(), t.Service); err != nil {
		return core.TriageMade{}, err
	}
	var out core.TriageMade
	t.Reason = meta.Reason
	if err := checkTriage(&t, f.Now()); err != nil {
		return out, err
	}
	var err error
	out.Receipt, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		now := f.Now().UTC().Round(0)
		t.Format, t.By, t.Since, t.Until = core.Format, meta.Principal, now, t.Until.UTC().Round(0)
		out.Services = []string{}
		v := findVulnerability(tx, &t, now)
		t.Vulnerability = v.Name()
		for i := range v.services {
			if s := &v.services[i]; s.Service != "" && (t.Package == "" || t.Package == s.Package) {
				out.Services = append(out.Services, s.Service)
			}
		}
		out.Services = slices.Compact(out.Services)
		for id, was := range state.Triages.All(tx) {
			if was.Service == t.Service && was.Package == t.Package && v.IsCalled(was.Vulnerability) {
				state.Triages.Delete(tx, id)
			}
		}
		state.Triages.Put(tx, core.TriageID(t.Vulnerability, t.Service, t.Package), t)
		out.Triage = t
		return nil
	})
	return out, err
}

// knownVulnerability is a vulnerability with the services that have it.
type knownVulnerability struct {
	core.Vulnerability
	services []core.AffectedService
}

// findVulnerability returns the vulnerability of a decision with all its ids. If no service has it, only the given id
// is known.
func findVulnerability(r state.Reader, t *core.Triage, now time.Time) knownVulnerability {
	out := knownVulnerability{Vulnerability: core.Vulnerability{ID: t.Vulnerability}}
	if found := vulnerabilities.View(r, vulnerabilities.Filter{ID: t.Vulnerability, Service: t.Service},
		now).Items; len(found) == 1 {
		out.ID, out.Aliases, out.services = found[0].ID, found[0].Aliases, found[0].Services
	}
	return out
}

// hasDecision reports whether there is a decision about a vulnerability of a service, under any of its ids.
func hasDecision(r state.Reader, id, service string, now time.Time) bool {
	v := findVulnerability(r, &core.Triage{Vulnerability: id, Service: service}, now)
	for _, t := range state.Triages.All(r) {
		if t.Service == service && t.Package == "" && v.IsCalled(t.Vulnerability) && vulnerabilities.Lasts(&t, now) {
			return true
		}
	}
	return false
}

// Reopen deletes decisions about a vulnerability: all of them, or those about one service or package.
func (f *Feature) Reopen(ctx context.Context, meta core.Meta, id, service, pkg string) (core.Reopened, error) {
	if err := mayDecide(ctx, service); err != nil {
		return core.Reopened{}, err
	}
	var out core.Reopened
	var err error
	out.Receipt, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		out.Ended, out.Left = nil, nil
		v := findVulnerability(tx, &core.Triage{Vulnerability: id}, f.Now())
		for key, t := range state.Triages.All(tx) {
			switch {
			case !v.IsCalled(t.Vulnerability):
			case (service == "" || t.Service == service) && (pkg == "" || t.Package == pkg):
				state.Triages.Delete(tx, key)
				out.Ended = append(out.Ended, t)
			case (t.Service == "" || t.Service == service) && (t.Package == "" || pkg == "" || t.Package == pkg):
				out.Left = append(out.Left, t)
			}
		}
		if len(out.Ended) > 0 {
			return nil
		}
		missing := core.Errorf(core.CodeNotFound, "no such decision about %s", id).WithObject(core.KindTriage, id)
		if len(out.Left) > 0 {
			return missing.WithHint("there is a broader decision: `%s` deletes it", core.Command("vulnerabilities reopen", id))
		}
		return missing.WithHint("`%s` shows what was decided", core.Command("vulnerabilities", id))
	})
	return out, err
}

// SetDeadlines sets the deadlines for patching vulnerabilities.
func (f *Feature) SetDeadlines(ctx context.Context, meta core.Meta, d core.PatchDeadlines) (core.Receipt, error) {
	for _, allowed := range []core.Duration{d.Exploited, d.Critical, d.High, d.Medium, d.Low, d.Unknown} {
		if allowed < 0 {
			return core.Receipt{}, core.Errorf(core.CodeInvalid, "%s is not a valid deadline (example: 14d)", allowed).
				WithHint("0: no deadline")
		}
	}
	d.Format = core.Format
	return f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if vulnerabilities.Deadlines(tx) != d {
			state.Deadlines.Put(tx, core.DeadlinesObject, d)
		}
		return nil
	})
}

// mayDecide refuses a deployer decisions about other services than those in its token.
func mayDecide(ctx context.Context, service string) error {
	if service == "" && identity.CallerOf(ctx).IsLimited() {
		return core.Errorf(core.CodeDenied, "%s may decide only for the services of its token",
			identity.CallerOf(ctx).Principal).WithHint("name one: -service NAME")
	}
	return identity.CallerOf(ctx).CheckScope(service)
}
