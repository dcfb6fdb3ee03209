package notice

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// describeAssessment describes in one sentence the new vulnerabilities of an artifact. It leaves out those below
// severity high, unless they are exploited.
func (w *writer) describeAssessment() {
	now, ok := newObject(w, state.Assessments)
	if !ok {
		return
	}
	before := oldObject[core.Assessment](w)
	var fresh []string
	exploited := 0
	for i := range now.Vulnerabilities {
		v := &now.Vulnerabilities[i]
		if v.Severity.Rank() > core.AdvisoryHigh.Rank() && !v.Exploited {
			continue
		}
		if before != nil {
			if was := before.Find(v); was != nil && (was.Exploited || !v.Exploited) && was.Severity.Rank() <= v.Severity.Rank() {
				continue
			}
		}
		if v.Exploited {
			exploited++
		}
		if name := v.Name() + " (" + string(v.Severity) + ")"; len(fresh) == 0 || fresh[len(fresh)-1] != name {
			fresh = append(fresh, name)
		}
	}
	if len(fresh) == 0 {
		return
	}
	severity, known := warning, ""
	if exploited > 0 {
		severity, known = critical, fmt.Sprintf(", %d of them exploited", exploited)
	}
	names := english.Some(fresh, 3)
	w.add(core.TopicPatching, severity, core.Notice{}, "%s is vulnerable: %s%s",
		w.artifactName(now.Driver, now.Digest), names, known)
}

// artifactName returns the source of an artifact, such as an image, or its digest if no SBOM has the source.
func (w *writer) artifactName(driver string, digest core.Digest) string {
	data, there := w.before(core.KindBill, core.BillID(driver, digest))
	var sbom core.Bill
	if !there || json.Unmarshal(data, &sbom) != nil || sbom.Source == "" {
		return "the artifact " + driver + "@" + digest.Short()
	}
	return sbom.Source
}

// describeTriage describes that a vulnerability was accepted or excluded, or counts again.
func (w *writer) describeTriage() {
	before := oldObject[core.Triage](w)
	now, ok := newObject(w, state.Triages)
	scope := func(t *core.Triage) string {
		if t.Service == "" {
			return "any service"
		}
		return "service " + t.Service
	}
	switch {
	case ok && now.Status == core.TriageAccepted:
		w.add(core.TopicPatching, warning, core.Notice{Service: now.Service}, "%s accepts %s for %s until %s%s",
			now.By, now.Vulnerability, scope(&now),
			now.Until.UTC().Format("2006-01-02 15:04 MST"), withReason(now.Reason))
	case ok:
		w.add(core.TopicPatching, notable, core.Notice{Service: now.Service}, "%s says that %s does not affect %s%s",
			now.By, now.Vulnerability, scope(&now), withReason(now.Reason))
	case w.op.Delete && before != nil && !w.replacesDecision():
		w.add(core.TopicPatching, warning, core.Notice{Service: before.Service}, "%s counts again for %s%s",
			before.Vulnerability, scope(before), withReason(w.meta.Reason))
	}
}

// replacesDecision reports whether the record replaces the decision that it deletes by another one.
func (w *writer) replacesDecision() bool {
	return w.meta.HasVerb(core.VerbVulnerabilityAccept, core.VerbVulnerabilityExclude)
}

func (w *writer) describeBlocked() {
	if now, ok := newObject(w, state.Blocked); ok {
		name := now.Source
		if name == "" {
			name = "the artifact " + now.Driver + "@" + now.Digest.Short()
		}
		w.add(core.TopicPatching, notable, core.Notice{},
			"%s can only be deployed again with an exception: it was replaced because of %s",
			name, strings.Join(now.Vulnerabilities, ", "))
	}
}
