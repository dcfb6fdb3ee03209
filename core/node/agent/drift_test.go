package agent_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// forge changes the instances that the driver reports.
func (n *node) forge(change func(*sdk.Instance)) {
	n.compute.mu.Lock()
	n.compute.forge = change
	n.compute.mu.Unlock()
}

// upgradeDriver replaces the driver of the compute target by another version.
func (n *node) upgradeDriver(version string) {
	n.host.mu.Lock()
	n.host.targets[0].Version = version
	n.host.mu.Unlock()
}

// I10: a drifted instance keeps serving, and its status says what has changed.
func TestI10DriftEndsNothing(t *testing.T) {
	changed := time.Date(2026, 1, 2, 14, 2, 0, 0, time.UTC)
	said := func(since time.Time, changes ...string) func(*sdk.Instance) {
		return func(i *sdk.Instance) { i.Drift = &sdk.Drift{Changes: changes, Since: since} }
	}
	for name, c := range map[string]struct {
		seen  func(*sdk.Instance)
		want  string
		since time.Time // zero: when it was found
	}{
		"the driver names it": {
			said(changed, "/usr/bin/python3 has changed"), "/usr/bin/python3 has changed", changed,
		},
		"two causes": {
			said(time.Time{}, "/a has changed", "/b is missing"), "/a has changed; /b is missing", time.Time{},
		},
		"another fingerprint": {
			func(i *sdk.Instance) { i.Fingerprint = "sha256:other" }, "something outside instar has changed it", time.Time{},
		},
		"the driver's state is lost": {
			func(i *sdk.Instance) { i.Fingerprint = sdk.FingerprintLost },
			"it runs, but what it was made from is lost with the driver's state",
			time.Time{},
		},
		"as it was made": {func(*sdk.Instance) {}, "", time.Time{}},
		"another fingerprint, no drift": {
			func(i *sdk.Instance) { i.Fingerprint, i.Drift = "v2:other", &sdk.Drift{} }, "", time.Time{},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.deploy(revision(nil), "web-1", "web-2", "web-3")
				n.after(10 * time.Second)
				before := n.store.Seq()
				n.forge(c.seen)
				n.after(11 * time.Minute)
				records := uint64(0)
				for _, id := range []string{"web-1", "web-2", "web-3"} {
					s := n.wantPhase(id, core.InstanceRunning)
					if !s.Healthy || s.Failure != nil {
						t.Errorf("it serves, and its status is %+v", s)
					}
					switch {
					case c.want == "" && s.Drift != nil, c.want != "" && (s.Drift == nil || s.Drift.Message != c.want):
						t.Errorf("drift is %+v, want %q", s.Drift, c.want)
					case c.want != "" && !c.since.IsZero() && !s.Drift.Since.Equal(c.since):
						t.Errorf("it changed at %s, and the status says %s", c.since, s.Drift.Since)
					}
				}
				if c.want != "" {
					records = 1 // one cause, two comparisons
				}
				if got := n.store.Seq() - before; got != records {
					t.Errorf("%d records tell of it, want %d", got, records)
				}
				n.forge(nil)
				n.after(6 * time.Minute)
				if s := n.status("web-1"); s.Drift != nil {
					t.Errorf("it is as it was made again, and its drift is %+v", s.Drift)
				}
			})
		})
	}
}

// A new version of a driver may compute other fingerprints. The instances have not drifted then. Later changes are
// found, and earlier findings stay.
func TestUpgradeOfADriverIsNoDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.upgradeDriver("1")
		n.deploy(revision(nil), "web-1", "web-2")
		n.forge(func(i *sdk.Instance) {
			if i.ID == "web-2" {
				i.Fingerprint = "changed by hand"
			}
		})
		n.after(6 * time.Minute)
		n.upgradeDriver("2")
		n.forge(func(i *sdk.Instance) { i.Fingerprint = "v2:" + i.ID })
		n.after(6 * time.Minute)
		if one, two := n.status("web-1"), n.status("web-2"); one.Drift != nil || two.Drift == nil {
			t.Errorf("after the upgrade the drift of web-1 is %+v, of web-2 %+v", one.Drift, two.Drift)
		}
		n.forge(func(i *sdk.Instance) { i.Fingerprint = "v2:changed by hand" })
		n.after(6 * time.Minute)
		if s := n.wantPhase("web-1", core.InstanceRunning); s.Drift == nil {
			t.Error("what was changed after the upgrade is not found")
		}
	})
}
