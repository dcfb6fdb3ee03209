package drivers

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// host is a cluster whose instances run a program of the host.
type host struct {
	*harness.Cluster
	program string
}

func newHost(t *testing.T) *host {
	t.Helper()
	dir, err := node.TempDir() // instances can access it
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	h := &host{Cluster: harness.NewCluster(t), program: filepath.Join(dir, "announce")}
	h.install("")
	h.Must("apply", "-yes", "testdata/host.hcl", "-var", "program="+h.program,
		"-var", "shop="+filepath.Join(harness.Built.Shop, "shop"),
		"-var", "births="+h.Births.URL, "-var", "listen="+h.Listen)
	return h
}

// install replaces the program like a package manager: it renames a new file. The trailer changes only the digest of
// the program.
func (h *host) install(trailer string) {
	h.Helper()
	data, err := os.ReadFile(filepath.Join(harness.Built.Shop, "announce"))
	if err == nil {
		err = os.WriteFile(h.program+".new", append(data, trailer...), 0o755) //nolint:gosec // instances execute it
	}
	if err == nil {
		err = os.Rename(h.program+".new", h.program)
	}
	harness.FailOn(h.T, err)
}

// look restarts instard, because it then compares the instances with their revisions immediately. Otherwise it does
// so every five minutes.
func (h *host) look() {
	h.Helper()
	harness.FailOn(h.T, h.Node.Kill())
	harness.FailOn(h.T, h.Node.Start(h.Context()))
}

// replaced waits until three new instances serve and none of the old ones does.
func (h *host) replaced(before map[string]core.InstanceView) {
	h.Helper()
	h.Await("three other instances", func() bool {
		now := h.Serving()
		for id := range now {
			if _, was := before[id]; was {
				return false
			}
		}
		return len(now) == 3 && len(h.Instances()) == 3
	})
}

// TestI10WhatServesStays changes the program of all instances like a package manager does, and replaces instances by
// command, under load. No request fails, and each cause is reported once.
func TestI10WhatServesStays(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	h := newHost(t)
	customers := h.Customers(0.3)
	for _, s := range []struct {
		name string
		do   func(before map[string]core.InstanceView)
	}{
		{"the program is replaced", func(before map[string]core.InstanceView) {
			h.install("\n")
			h.look()
			h.replaced(before)
			h.told(h.program+" has changed since ", ": 3 instances will be replaced")
		}},
		{"the program is removed, and comes back", func(before map[string]core.InstanceView) {
			harness.FailOn(t, os.Rename(h.program, h.program+".away"))
			h.look()
			h.Await("status names the file", func() bool {
				return strings.Contains(h.Must("status"), h.program+" is missing since ")
			})
			h.Await("a replacement that cannot start is tried again", func() bool {
				b := h.Service().Service.Backoff
				return b != nil && b.Failures >= 3
			})
			h.same(before)
			// otherwise the next attempt races with the comparison, and rightly replaces an instance if it wins
			h.Births.Refuses.Store(true)
			defer h.Births.Refuses.Store(false)
			harness.FailOn(t, os.Rename(h.program+".away", h.program))
			h.look()
			h.Await("no drift is reported", func() bool { return len(h.Service().Drifts) == 0 && len(h.Instances()) == 3 })
			h.same(before)
			h.told(h.program+" is missing since ", ": 3 instances will be replaced")
		}},
		{"all are replaced on request", func(before map[string]core.InstanceView) {
			for id := range before {
				h.Must("instance", "replace", id)
			}
			h.replaced(before)
		}},
	} {
		before := h.Serving()
		from, _ := customers.Count()
		s.do(before)
		now, failed := customers.Count()
		t.Logf("%s: %d requests meanwhile, %d failed so far", s.name, now-from, failed)
	}
	h.Satisfied(customers.Stop())
	h.Hold(judge.Enough)
	h.Hold(judge.All)
}

// same checks that the same instances serve as before.
func (h *host) same(before map[string]core.InstanceView) {
	h.Helper()
	now := h.Serving()
	for id := range before {
		if _, there := now[id]; !there {
			h.Errorf("%s does not serve any more; these do: %v", id, slices.Sorted(maps.Keys(now)))
		}
	}
}

// told expects exactly one event that contains cause. It must also contain end.
func (h *host) told(cause, end string) {
	h.Helper()
	found := 0
	for line := range strings.Lines(h.Must("events", "-since", "1h")) {
		if strings.Contains(line, cause) {
			found++
			if !strings.Contains(line, end) {
				h.Errorf("the event does not end with %q: %s", end, line)
			}
		}
	}
	if found != 1 {
		h.Errorf("%d events tell that %s, want 1", found, cause)
	}
}
