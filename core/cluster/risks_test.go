package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
)

// status is that of a cluster of voters, some of which answer.
func status(leader string, answers ...bool) *core.ClusterStatus {
	s := &core.ClusterStatus{Leader: leader}
	for i, reachable := range answers {
		name := "n" + string(rune('1'+i))
		s.Members = append(s.Members, core.MemberView{
			Member: core.Member{Name: name, Role: core.RoleVoter, State: core.MemberActive}, Voter: true, Reachable: reachable,
		})
	}
	countVoters(s)
	return s
}

// The advice for a cluster without a leader has no command that needs one.
func TestAdviceWithoutALeader(t *testing.T) {
	removed := status("", true, false, false)
	removed.Node, removed.Members[0].Member.State, removed.Members[0].Member.Reason = "n1", core.MemberLeaving,
		"removed by local:ann"
	expired := status("", true, false, false)
	expired.Node, expired.Members[0].Expires = "n1", time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC)
	forgotten := status("", true, true, false)
	forgotten.Node, forgotten.Members[1].Replica = "n1", &core.Replica{Node: "n2", Leader: "n7"}
	for name, c := range map[string]struct {
		status *core.ClusterStatus
		want   []string
		not    string
	}{
		"most voters are gone": {status("", true, false, false), []string{
			"2 of 3 voters must agree, and n2 and n3 do not answer", "start instard on n2 and n3 again",
			"instard cluster recover",
		}, "cluster remove"},
		"a certificate has expired": {
			expired,
			[]string{"the certificate of n1 has expired on 2020-01-02", "instard cluster renew"},
			"cluster recover",
		},
		"the others have a leader": {forgotten, []string{"n2 reports the leader n7", "it was removed"}, "electing"},
		"one of two is gone": {
			status("", true, false), []string{"n2 does not answer", "instard cluster recover"}, "cluster remove",
		},
		"this node was removed": {
			removed,
			[]string{"node n1 was removed from the cluster (removed by local:ann)", "instard teardown"},
			"cannot be reached",
		},
		"an election is under way": {status("", true, true, false), []string{"electing one"}, "cluster recover"},
		"there is a leader":        {status("n1", true, true, false), []string{"instar cluster remove n3"}, "no leader"},
	} {
		t.Run(name, func(t *testing.T) {
			var text strings.Builder
			c.status.Risks = certificateRisks(c.status, nil, "/data", time.Now())
			for _, r := range risks(c.status, false) {
				text.WriteString(r.Message + " (" + r.Hint + ")\n")
			}
			for _, want := range c.want {
				if !strings.Contains(text.String(), want) {
					t.Errorf("%q is missing:\n%s", want, &text)
				}
			}
			if strings.Contains(text.String(), c.not) {
				t.Errorf("%q is unexpected:\n%s", c.not, &text)
			}
		})
	}
}

func TestClockRisks(t *testing.T) {
	now := time.Date(2026, 12, 26, 12, 0, 0, 0, time.UTC)
	for want, offsets := range map[string][]time.Duration{
		"": {0, time.Second, -time.Second},
		"the clock of n1 is 730 days ahead of that of n2": {730 * 24 * time.Hour, time.Second, 0},
		"the clock of n3 is 3m0s behind that of n1":       {0, time.Second, -3 * time.Minute},
	} {
		s := status("n1", true, true, true, true)
		s.Members[3].Replica = &core.Replica{Node: "n4"} // of a version that reports no clock
		for i, offset := range offsets {
			s.Members[i].Replica = &core.Replica{Node: s.Members[i].Member.Name, Clock: now.Add(offset)}
		}
		var got []string
		clockRisks(s, func(_ core.ProblemCode, _ core.Severity, _ string, _ core.Hint, format string, args ...any) {
			got = append(got, fmt.Sprintf(format, args...))
		})
		if strings.Join(got, "; ") != want {
			t.Errorf("%v: %q, want %q", offsets, got, want)
		}
	}
}

func TestAuthorityWarnsBeforeItExpires(t *testing.T) {
	authority, err := ca.New("prod", "0123456789abcdef", time.Now())
	if err != nil {
		t.Fatal(err)
	}

	cluster := core.Cluster{CA: []string{authority.PEM()}}
	for daysLeft, want := range map[int]core.Severity{181: "", 179: core.SeverityWarning, 13: core.SeverityCritical} {
		var got core.Severity
		for _, r := range authorityRisks(&cluster, authority.NotAfter().AddDate(0, 0, -daysLeft)) {
			got = r.Severity
		}
		if got != want {
			t.Errorf("%d days before its end: %q, want %q", daysLeft, got, want)
		}
	}
}
