package vulnerabilities_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

const day = 24 * time.Hour

var now = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// store is a state with the objects of a test.
type store struct {
	t *testing.T
	*state.State
}

func newStore(t *testing.T) *store {
	t.Helper()
	s := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return &store{t, s}
}

func (s *store) put(fn func(*state.Tx)) {
	s.t.Helper()
	if _, err := s.Update(s.t.Context(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		s.t.Fatal(err)
	}
}

// service creates revisions with the artifacts "a", "b", …, and instances of some of them by number.
func (s *store) service(name string, artifacts string, active int, running ...int) {
	s.t.Helper()
	s.put(func(tx *state.Tx) {
		state.Services.Put(tx, name, core.Service{
			Format: 1, Name: name, Count: len(running), Active: active, Revision: active, Revisions: len(artifacts),
		})
		for i, a := range artifacts {
			state.Revisions.Put(tx, core.RevisionID(name, i+1),
				core.Revision{Format: 1, Service: name, Number: i + 1, Spec: core.Spec{
					Compute: core.Compute{Driver: "docker"}, Artifact: core.Artifact{Source: string(a), Digest: digest(string(a))},
				}})
		}
		for _, revision := range running {
			id := name + "-" + string(rune('a'+len(slices.Collect(keys(tx, name)))))
			state.Instances.Put(tx, id, core.Instance{
				Format: 1, ID: id, Service: name, Revision: revision, Desired: core.DesiredRun,
			})
			state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
				Format: 1, ID: id, Service: name, Phase: core.InstanceRunning,
			})
		}
	})
}

func keys(r state.Reader, service string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for id := range state.Instances.By(r, state.ByService, service) {
			if !yield(id) {
				return
			}
		}
	}
}

func digest(artifact string) core.Digest { return core.DigestBytes([]byte(artifact)) }

// assess stores the findings of an artifact. at is the time since then.
func (s *store) assess(artifact string, ago time.Duration, unknown []string, found ...core.Vulnerability) {
	s.t.Helper()
	s.put(func(tx *state.Tx) {
		id := core.BillID("docker", digest(artifact))
		state.SBOMs.Put(tx, id, core.Bill{Format: 1, Driver: "docker", Digest: digest(artifact), Packages: 12})
		state.Advisories.Put(tx, "osv", core.AdvisorySource{
			Format: 1, Name: "osv", Contains: "osv", Digest: "sha256:1", Built: now.Add(-3 * day),
		})
		a := core.Assessment{
			Format: 1, Driver: "docker", Digest: digest(artifact), At: now.Add(-ago), Unknown: unknown, Vulnerabilities: found,
		}
		state.Matchings.Put(tx, core.MatchingObject, core.Matching{
			Format: 1, At: a.At, Advisories: map[string]core.Digest{"osv": "sha256:1"},
		})
		if before, was := state.Assessments.Get(tx, id); was {
			a.Follow(&before)
		} else {
			a.Follow(nil)
		}
		state.Assessments.Put(tx, id, a)
	})
}

func (s *store) view(f vulnerabilities.Filter) core.Vulnerabilities {
	return vulnerabilities.View(s.View(), f, now)
}

func log4shell() core.Vulnerability {
	return core.Vulnerability{
		ID: "CVE-2021-44228", Aliases: []string{"GHSA-jfh8-c2jp-5v3q"}, Package: "log4j-core", Version: "2.14.1",
		Severity: core.AdvisoryCritical,
	}
}

// Databases use different ids, severities and paths for a vulnerability. It counts once, with the highest severity.
func TestOneVulnerabilityCountsOnce(t *testing.T) {
	s := newStore(t)
	s.service("web", "a", 1, 1, 1)
	s.service("api", "b", 1, 1)
	s.assess("a", day, nil, log4shell(), log4shell(),
		core.Vulnerability{
			ID: "ghsa-jfh8-c2jp-5v3q", Package: "log4j-core", Version: "2.14.1", Severity: core.AdvisoryHigh,
			Exploited: true, Fixed: []string{"2.17.1"},
		})
	s.assess("b", 2*day, nil, log4shell())
	v := s.view(vulnerabilities.Filter{})
	if len(v.Items) != 1 {
		t.Fatalf("%+v", v.Items)
	}
	got := v.Items[0]
	if got.ID != "CVE-2021-44228" || got.Severity != core.AdvisoryCritical || !got.Exploited || got.Instances != 3 ||
		len(got.Services) != 2 || !got.Since.Equal(now.Add(-2*day)) {
		t.Errorf("%+v", got)
	}
	if c := v.Counts; c.Severities[core.AdvisoryCritical] != 1 || c.Severities[core.AdvisoryHigh] != 0 ||
		c.Exploited != 1 || c.Unknown != 0 || c.Overdue != 0 {
		t.Errorf("%+v", c)
	}
	if by := s.view(vulnerabilities.Filter{ID: "GHSA-JFH8-c2jp-5v3q", Service: "api"}); len(by.Items) != 1 ||
		by.Items[0].Instances != 1 {
		t.Errorf("%+v", by.Items)
	}
}

// Two vulnerabilities with a common advisory stay separate.
func TestAdvisoryAboutSeveral(t *testing.T) {
	s := newStore(t)
	s.service("web", "a", 1, 1)
	s.assess("a", day, nil,
		core.Vulnerability{ID: "CVE-1-1", Aliases: []string{"DSA-5"}, Package: "ssl", Severity: core.AdvisoryHigh},
		core.Vulnerability{ID: "CVE-1-2", Aliases: []string{"DSA-5"}, Package: "ssl", Severity: core.AdvisoryLow})
	if v := s.view(vulnerabilities.Filter{}); len(v.Items) != 2 {
		t.Errorf("%+v", v.Items)
	}
}

// Artifacts that do not run do not count. Those that are kept for a rollback do.
func TestOnlyWhatRuns(t *testing.T) {
	s := newStore(t)
	s.service("web", "abc", 3, 2, 3)
	for _, artifact := range []string{"a", "b"} {
		s.assess(artifact, day, nil, log4shell())
	}
	s.assess("c", day, nil)
	v := s.view(vulnerabilities.Filter{})
	if len(v.Items) != 1 || v.Items[0].Instances != 1 || !slices.Equal(v.Items[0].Services[0].Revisions, []int{2}) {
		t.Errorf("%+v", v.Items)
	}
	s.put(func(tx *state.Tx) {
		state.InstanceStatuses.Put(tx, "web-a", core.InstanceStatus{
			Format: 1, ID: "web-a", Service: "web", Phase: core.InstanceGone,
		})
	})
	if v := s.view(vulnerabilities.Filter{}); len(v.Items) != 0 || len(v.Artifacts) != 1 ||
		len(v.Artifacts[0].Unknown) != 0 {
		t.Errorf("%+v", v)
	}
}

// An artifact with unknown content is not reported as free of vulnerabilities.
func TestUnknownIsNotClean(t *testing.T) {
	s := newStore(t)
	for _, c := range []struct {
		prepare func(tx *state.Tx, id string)
		want    string
	}{
		{func(*state.Tx, string) {}, "it has no bill of materials yet"},
		{func(tx *state.Tx, id string) {
			state.SBOMs.Put(tx, id, core.Bill{Format: 1, Failure: "it took too long"})
		}, "its bill of materials could not be made: it took too long"},
		{
			func(tx *state.Tx, id string) { state.SBOMs.Put(tx, id, core.Bill{Format: 1}) },
			"it has not been compared with advisories yet",
		},
		{
			func(tx *state.Tx, id string) { state.Assessments.Put(tx, id, core.Assessment{Format: 1}) },
			"no advisories to compare it with",
		},
		{func(tx *state.Tx, id string) {
			state.Assessments.Put(tx, id, core.Assessment{Format: 1, Unknown: []string{"no advisories for debian 12"}})
			state.Matchings.Put(tx, core.MatchingObject, core.Matching{
				Format: 1, Advisories: map[string]core.Digest{"osv": "sha256:1"},
			})
		}, "no advisories for debian 12"},
		{func(tx *state.Tx, _ string) {
			state.Advisories.Put(tx, "osv", core.AdvisorySource{Format: 1, Name: "osv", Digest: "sha256:2"})
		}, "it has not been compared with the newest advisories yet: osv"},
		{func(tx *state.Tx, _ string) {
			state.Matchings.Put(tx, core.MatchingObject, core.Matching{Format: 1, Failure: "no scanner is installed"})
		}, "newer advisories are not compared with it: no scanner is installed"},
	} {
		s.service("web", "a", 1, 1)
		s.put(func(tx *state.Tx) { c.prepare(tx, core.BillID("docker", digest("a"))) })
		v := s.view(vulnerabilities.Filter{})
		if len(v.Artifacts) != 1 || !slices.Contains(v.Artifacts[0].Unknown, c.want) || v.Counts.Unknown != 1 {
			t.Errorf("%+v, want %q", v.Artifacts, c.want)
		}
	}
}

// A new artifact with the same vulnerability does not restart its deadline.
func TestTimeGoesOn(t *testing.T) {
	s := newStore(t)
	s.service("web", "abcd", 4, 4)
	s.assess("a", 80*day, nil, log4shell())
	s.assess("b", 40*day, nil)
	s.assess("c", 20*day, nil, log4shell())
	s.assess("d", day, nil, log4shell(), core.Vulnerability{ID: "CVE-2", Package: "zlib", Severity: core.AdvisoryCritical})
	v := s.view(vulnerabilities.Filter{})
	if len(v.Items) != 2 || !v.Items[0].Since.Equal(now.Add(-20*day)) || !v.Items[0].Overdue || v.Items[1].Overdue ||
		v.Counts.Overdue != 1 {
		t.Errorf("%+v", v.Items)
	}
}

func TestDecisions(t *testing.T) {
	s := newStore(t)
	s.service("web", "a", 1, 1)
	s.service("api", "a", 1, 1)
	s.assess("a", 100*day, nil, log4shell())
	decide := func(x core.Triage) {
		x.Format = 1
		s.put(func(tx *state.Tx) {
			state.Triages.Put(tx, core.TriageID(x.Vulnerability, x.Service, x.Package), x)
		})
	}
	status := func() (of core.VulnerabilityStatus, overdue int) {
		v := s.view(vulnerabilities.Filter{})
		return v.Items[0].Status, v.Counts.Overdue
	}
	decide(core.Triage{Vulnerability: "GHSA-jfh8-c2jp-5v3q", Service: "web", Status: core.TriageNotAffected})
	if got, overdue := status(); got != core.VulnerabilityOpen || overdue != 1 {
		t.Errorf("with a decision for one of two services it is %s, overdue %d", got, overdue)
	}
	decide(core.Triage{Vulnerability: "CVE-2021-44228", Status: core.TriageAccepted, Until: now.Add(time.Second)})
	if got, overdue := status(); got != core.VulnerabilityAccepted || overdue != 0 {
		t.Errorf("accepted it is %s, overdue %d", got, overdue)
	}
	decide(core.Triage{Vulnerability: "CVE-2021-44228", Status: core.TriageAccepted, Until: now})
	if got, overdue := status(); got != core.VulnerabilityOpen || overdue != 1 {
		t.Errorf("after its end it is %s, overdue %d", got, overdue)
	}
}

// A decision also applies to later artifacts. A fixed vulnerability disappears, accepted or not.
func TestDecisionsOutliveArtifacts(t *testing.T) {
	s := newStore(t)
	s.service("web", "ab", 2, 2)
	s.assess("a", 10*day, nil, log4shell())
	s.assess("b", day, nil, log4shell())
	s.put(func(tx *state.Tx) {
		state.Triages.Put(tx, "x", core.Triage{
			Format: 1, Vulnerability: "CVE-2021-44228", Service: "web", Status: core.TriageAccepted, Until: now.Add(day),
		})
	})
	if v := s.view(vulnerabilities.Filter{}); v.Items[0].Status != core.VulnerabilityAccepted || v.Counts.Accepted != 1 {
		t.Errorf("%+v", v.Items)
	}
	s.assess("b", 0, nil)
	if v := s.view(vulnerabilities.Filter{}); len(v.Items) != 0 || v.Counts.Accepted != 0 {
		t.Errorf("%+v", v.Items)
	}
}

// BenchmarkView uses a thousand services, each with 20 artifacts that have 200 vulnerabilities.
func BenchmarkView(b *testing.B) {
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { _ = st.Run(ctx) }()
	found := make([]core.Vulnerability, 200)
	for i := range found {
		found[i] = core.Vulnerability{
			ID: fmt.Sprintf("CVE-2026-%d", i), Aliases: []string{fmt.Sprintf("GHSA-%d", i)}, Package: "p",
			Severity: core.AdvisoryHigh,
		}
	}
	for i := range 1000 {
		_, err := st.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			name := fmt.Sprintf("s%d", i)
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Active: 20, Revisions: 20})
			for n := 1; n <= 20; n++ {
				artifact := digest(fmt.Sprint(i%50, n)) // many services have the same base image
				state.Revisions.Put(tx, core.RevisionID(name, n), core.Revision{
					Format: 1, Service: name, Number: n, Spec: core.Spec{Artifact: core.Artifact{Digest: artifact}},
				})
				if i < 50 {
					state.Assessments.Put(tx, core.BillID("", artifact), core.Assessment{Format: 1, Vulnerabilities: found})
				}
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	view := st.View()
	for b.Loop() {
		if got := vulnerabilities.View(view, vulnerabilities.Filter{}, now).Counts.Severities[core.AdvisoryHigh]; got != 200 {
			b.Fatal(got)
		}
	}
}

// A higher severity never extends the deadline.
func TestDueOfRaised(t *testing.T) {
	s := newStore(t)
	s.service("web", "a", 1, 1)
	v := log4shell()
	v.Severity = core.AdvisoryMedium
	s.assess("a", 85*day, nil, v)
	v.Severity = core.AdvisoryHigh
	s.assess("a", day, nil, v)
	if got := s.view(vulnerabilities.Filter{}).Items[0].Due; !got.Equal(now.Add(5 * day)) {
		t.Errorf("due %s", got)
	}
	v.Exploited, v.ExploitedDue = true, now.Add(-1000*day)
	s.assess("a", 3*day, nil, v)
	if got := s.view(vulnerabilities.Filter{}).Items[0].Due; !got.Equal(now.Add(4 * day)) {
		t.Errorf("due %s", got)
	}
}

// A blocked artifact stays blocked until all vulnerabilities for which it was replaced are accepted or withdrawn.
func TestBlocked(t *testing.T) {
	s := newStore(t)
	artifact := vulnerabilities.Artifact{Service: "web", Driver: "docker", Artifact: core.Artifact{Digest: digest("a")}}
	blocked := func() []string { return vulnerabilities.Blocked(s.View(), &artifact, now) }
	if got := blocked(); len(got) != 0 {
		t.Error(got)
	}
	s.put(func(tx *state.Tx) {
		state.Blocked.Put(tx, core.BillID("docker", digest("a")), core.BlockedArtifact{
			Format: 1, Vulnerabilities: []string{"CVE-2021-44228"},
		})
	})
	if got := blocked(); len(got) != 1 {
		t.Error("without an assessment:", got)
	}
	s.assess("a", day, nil, log4shell())
	if got := blocked(); len(got) != 1 {
		t.Error(got)
	}
	s.assess("a", 0, []string{"no advisories"})
	if got := blocked(); len(got) != 1 {
		t.Error("when not all is known:", got)
	}
	s.assess("a", 0, nil)
	if got := blocked(); len(got) != 0 {
		t.Error("when the advisory is withdrawn:", got)
	}
}
