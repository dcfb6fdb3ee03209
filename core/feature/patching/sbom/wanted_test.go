package sbom

import (
	"errors"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
)

// One node creates an SBOM. Another node does it if the first one is gone or has failed.
func TestOneNodeMakesAnSBOM(t *testing.T) {
	c := newCluster(t)
	c.node("n1", true)
	c.node("n2", true)
	c.node("n3", true) // runs nothing
	c.service("web", "sha256:1", "n1", "n2")
	makers := func() (names []string) {
		view := c.state.View()
		w := wantedOf(view)["docker@sha256:1"]
		for _, node := range []string{"n1", "n2", "n3"} {
			if due, _ := w.isDue(view, node, time.Now()); due {
				names = append(names, node)
			}
		}
		return names
	}
	first := makers()
	if len(first) != 1 || first[0] == "n3" {
		t.Fatalf("the bill is made by %v, want one of n1 and n2", first)
	}
	other := map[string]string{"n1": "n2", "n2": "n1"}[first[0]]
	c.put(func(tx *state.Tx) {
		state.NodeStatuses.Put(tx, first[0], core.NodeStatus{Format: 1, Node: first[0], State: core.NodeUnreachable})
	})
	if got := makers(); len(got) != 1 || got[0] != other {
		t.Errorf("without %s the bill is made by %v, want %s", first[0], got, other)
	}
	c.put(func(tx *state.Tx) {
		state.NodeStatuses.Put(tx, first[0], core.NodeStatus{Format: 1, Node: first[0], State: core.NodeReady})
		state.SBOMs.Put(tx, "docker@sha256:1", failed(&core.Bill{}, errors.New("it hangs"), time.Now().Add(-time.Hour)))
	})
	if got := makers(); len(got) != 1 || got[0] != other {
		t.Errorf("after a failure of %s the bill is made by %v, want %s", first[0], got, other)
	}
	c.put(func(tx *state.Tx) {
		state.SBOMs.Put(tx, "docker@sha256:1", core.Bill{
			Format: 1, Driver: "docker", Digest: "sha256:1", Document: "sha256:2",
		})
	})
	if got := makers(); len(got) != 0 {
		t.Errorf("there is a bill, and %v make another", got)
	}
}

func TestNodeWithAScannerStandsIn(t *testing.T) {
	c := newCluster(t)
	c.node("n1", true) // runs nothing
	c.node("worker", false)
	c.service("web", "sha256:1", "worker")
	view := c.state.View()
	if node, scans := wantedOf(view)["docker@sha256:1"].maker(view, 0); node != "n1" || !scans {
		t.Errorf("the SBOM is made by %q", node)
	}
}

// Without a scanner, one node reports that once. When a node gets a scanner, it creates the SBOM.
func TestScannerIsInstalledLater(t *testing.T) {
	c := newCluster(t)
	c.node("n1", false)
	c.node("n2", false)
	c.service("web", "sha256:1", "n1", "n2")
	now := time.Now()
	due := func(node string) bool {
		view := c.state.View()
		is, _ := wantedOf(view)["docker@sha256:1"].isDue(view, node, now)
		return is
	}
	if due("n1") == due("n2") {
		t.Fatal("want one node to report that there is no scanner")
	}
	c.put(func(tx *state.Tx) {
		state.SBOMs.Put(tx, "docker@sha256:1", failed(&core.Bill{}, scanner.ErrMissing, now))
	})
	now = now.Add(365 * 24 * time.Hour)
	if due("n1") || due("n2") {
		t.Error("reported again without a change")
	}
	c.node("n2", true)
	if due("n1") || !due("n2") {
		t.Error("n2 has a scanner now, and does not make the bill")
	}
}

// The pause after a failure grows to at most a day.
func TestFailuresBackOff(t *testing.T) {
	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	sbom, last := core.Bill{}, time.Duration(0)
	for range 20 {
		sbom = failed(&sbom, errors.New("it hangs"), now)
		pause := sbom.Again.Sub(now)
		if pause < last || pause > 24*time.Hour {
			t.Fatalf("after %d failures it is tried again in %s, before that in %s", sbom.Failures, pause, last)
		}
		last = pause
	}
	if last != 24*time.Hour {
		t.Errorf("in the end it is tried again in %s", last)
	}
}
