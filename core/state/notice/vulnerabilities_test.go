package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestSentencesOfPatching(t *testing.T) {
	until := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	assessment := func(found ...core.Vulnerability) *core.Assessment {
		return &core.Assessment{Format: 1, Driver: "docker", Digest: "sha256:0123456789abcdef", Vulnerabilities: found}
	}
	v := func(id string, severity core.AdvisorySeverity) core.Vulnerability {
		return core.Vulnerability{ID: id, Package: "ssl", Severity: severity}
	}
	exploited := v("CVE-3", core.AdvisoryLow)
	exploited.Exploited = true
	accepted := &core.Triage{
		Format: 1, Vulnerability: "CVE-1", Service: "web", Status: core.TriageAccepted, Until: until, By: "ann",
		Reason: "waiting",
	}
	excluded := &core.Triage{Format: 1, Vulnerability: "CVE-1", Status: core.TriageNotAffected, By: "ann"}
	for _, c := range []struct {
		kind          core.Kind
		before, after any
		want          string
		severity      core.Severity
	}{
		{
			core.KindAssessment, nil, assessment(v("CVE-1", core.AdvisoryCritical), v("CVE-2", core.AdvisoryLow)),
			"the artifact docker@0123456789ab is vulnerable: CVE-1 (critical)", core.SeverityWarning,
		},
		{
			core.KindAssessment, assessment(v("CVE-1", core.AdvisoryCritical)),
			assessment(v("CVE-1", core.AdvisoryCritical), v("CVE-2", core.AdvisoryLow)), "", "",
		},
		{
			core.KindAssessment, assessment(v("CVE-1", core.AdvisoryLow)), assessment(v("CVE-1", core.AdvisoryHigh)),
			"the artifact docker@0123456789ab is vulnerable: CVE-1 (high)", core.SeverityWarning,
		},
		{
			core.KindAssessment, assessment(v("CVE-3", core.AdvisoryLow)), assessment(exploited),
			"the artifact docker@0123456789ab is vulnerable: CVE-3 (low), 1 of them exploited", core.SeverityCritical,
		},
		{
			core.KindTriage, nil, accepted, "ann accepts CVE-1 for service web until 2026-03-01 00:00 UTC: waiting",
			core.SeverityWarning,
		},
		{core.KindTriage, nil, excluded, "ann says that CVE-1 does not affect any service", core.SeverityNotice},
		{core.KindTriage, accepted, nil, "CVE-1 counts again for service web", core.SeverityWarning},
		{
			core.KindBlocked, nil, &core.BlockedArtifact{Format: 1, Source: "web:1", Vulnerabilities: []string{"CVE-1"}},
			"web:1 can only be deployed again with an exception: it was replaced because of CVE-1", core.SeverityNotice,
		},
	} {
		var lines []string
		for _, n := range describe(t, c.kind, "x", c.before, c.after) {
			lines = append(lines, n.Message)
			if n.Severity != c.severity || n.Topic != core.TopicPatching {
				t.Errorf("%s: %+v", c.want, n)
			}
		}
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("got  %q\nwant %q", got, c.want)
		}
	}
}
