package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestSentencesOfPolicies(t *testing.T) {
	now := time.Unix(1_800_000_000, 0).UTC()
	policy := func(version int, deleted time.Time) *core.Policy {
		return &core.Policy{
			Format: 1, Name: "own-images", Version: version, Spec: core.PolicySpec{Level: core.PolicyDenies}, Deleted: deleted,
		}
	}
	exception := &core.PolicyException{
		Format: 1, ID: "e1", Policy: "own-images", Service: "shop", Until: now.Add(time.Hour), By: "local:ann",
		Reason: "hotfix",
	}
	violation := func(exception string) *core.PolicyViolation {
		return &core.PolicyViolation{
			Format: 1, Policy: "own-images", Service: "shop", Level: core.PolicyDenies, Message: "not ours",
			Exception: exception,
		}
	}
	refusal := &core.PolicyRefusal{Format: 1, Policy: "own-images", Service: "shop", By: "token:ci", Message: "not ours"}
	for _, c := range []struct {
		kind          core.Kind
		before, after any
		want          string
		severity      core.Severity
	}{
		{
			core.KindPolicy, nil, policy(1, time.Time{}),
			"policy own-images is in force: changes that break it are refused", core.SeverityNotice,
		},
		{
			core.KindPolicy, policy(1, time.Time{}), policy(2, time.Time{}),
			"policy own-images has changed: version 2 is in force: changes that break it are refused", core.SeverityNotice,
		},
		{core.KindPolicy, policy(2, time.Time{}), policy(2, now), "policy own-images is deleted", core.SeverityNotice},
		{
			core.KindPolicy, policy(2, now), policy(3, time.Time{}),
			"policy own-images is in force: changes that break it are refused", core.SeverityNotice,
		},
		{
			core.KindException, nil, exception,
			"local:ann lets service shop break policy own-images until 2027-01-15 09:00:00 UTC: hotfix", core.SeverityWarning,
		},
		{
			core.KindException, exception, nil, "the exception of service shop from policy own-images has ended",
			core.SeverityNotice,
		},
		{core.KindViolation, nil, violation(""), "service shop breaks policy own-images: not ours", core.SeverityWarning},
		{
			core.KindViolation, nil, violation("e1"), "service shop breaks policy own-images (exception e1): not ours",
			core.SeverityNotice,
		},
		{
			core.KindViolation, violation("e1"), violation(""), "service shop breaks policy own-images: not ours",
			core.SeverityWarning,
		},
		{core.KindViolation, violation(""), violation(""), "", ""},
		{core.KindViolation, violation(""), nil, "service shop no longer breaks policy own-images", core.SeverityNotice},
		{
			core.KindRefusal, nil, refusal,
			"policy own-images has refused a change of service shop by token:ci: not ours", core.SeverityWarning,
		},
		{core.KindPolicySet, nil, nil, "", ""}, // a condition of a transaction has no notice
	} {
		var lines []string
		for _, n := range describe(t, c.kind, "x", c.before, c.after) {
			lines = append(lines, n.Message)
			if n.Severity != c.severity || n.Topic != core.TopicPolicy || n.Service != "shop" && c.kind != core.KindPolicy {
				t.Errorf("%s: %+v", c.want, n)
			}
		}
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("got  %q\nwant %q", got, c.want)
		}
	}
}
