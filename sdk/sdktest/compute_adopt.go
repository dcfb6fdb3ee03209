package sdktest

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

var computeAdopt = []computeCheck{
	{
		"list/complete-after-restart",
		"I4: List of a new process has every instance once, with its labels, and no destroyed instance", func(c *computeRun) {
			c.needs(c.Reopen != nil, "Reopen")
			gone := c.spec()
			c.create(gone)
			c.destroy(gone.ID)
			var made []sdk.Instance
			for n := range 3 {
				spec := c.spec()
				spec.Service, spec.Revision = newID("service"), n+7
				spec.RevisionDigest = digest(spec.Service)
				made = append(made, c.create(spec))
			}
			c.reopen()
			for _, i := range made {
				found, ok := c.listed(i.ID)
				if !ok {
					c.Errorf("List of a fresh process does not have %s", i.ID)
					continue
				}
				c.same("List of a fresh process", found, i)
			}
			if _, ok := c.listed(gone.ID); ok {
				c.Errorf("List of a fresh process has the destroyed instance %s", gone.ID)
			}
			c.nothingHidden()
		},
	},
	{
		"list/state-lost", "I4: without the state directory, running instances are still listed and can be destroyed",
		func(c *computeRun) {
			c.needs(c.Unconfigured != nil, "Unconfigured")
			if c.Configure.StateDir == "" || c.Holds == nil {
				c.Skipf("not run: the fixture has no state directory, or no Holds to list what the backend still has")
			}
			spec := c.spec()
			made := c.create(spec)
			fresh := c.Unconfigured(c)
			empty(c, c.Configure.StateDir)
			if err := fresh.Configure(c.Context(), c.Configure); err != nil {
				c.Fatalf("Configure with an empty state directory: %v", err)
			}
			c.Driver = fresh
			if len(c.Holds(c)) > 0 {
				i, ok := c.listed(spec.ID)
				if !ok {
					c.Errorf("the backend still has the instance, but List does not")
				}
				if i.Fingerprint != made.Fingerprint && i.Fingerprint != sdk.FingerprintLost {
					c.Errorf("fingerprint is %q, want that of the first reading or %q", i.Fingerprint, sdk.FingerprintLost)
				}
			}
			c.destroy(spec.ID)
			c.nothingOf(spec.ID)
		},
	},
	{
		"list/other-cluster", "another cluster's instances at the same backend are neither listed nor changed",
		func(c *computeRun) {
			c.needs(c.Other != nil, "Other")
			other, req := c.Other(c)
			foreign := c.spec()
			foreign.Cluster, foreign.Generation = req.Cluster, req.Generation
			if c.Artifact.Source != "" {
				a, err := other.Resolve(c.Context(), c.Artifact)
				if err == nil {
					err = other.Fetch(c.Context(), a, nil)
				}
				if err != nil {
					c.Fatalf("the artifact for the other cluster: %v", err)
				}
				foreign.Artifact = a
			}
			c.atEnd(func() {
				ctx, cancel := context.WithTimeout(context.Background(), c.patience())
				defer cancel()
				if err := other.Destroy(ctx, foreign.ID, 0); err != nil {
					c.Errorf("Destroy of the other cluster's instance after the check: %v", err)
				}
			})
			made, err := other.Create(c.Context(), foreign)
			if err != nil {
				c.Fatalf("Create by the other cluster's driver: %v", err)
			}
			unharmed := func(after string) {
				c.Helper()
				i, err := other.Inspect(c.Context(), foreign.ID)
				if err != nil || i.State != sdk.StateRunning {
					c.Fatalf("after %s the other cluster's instance is %q, %v; want running", after, i.State, err)
				}
				c.same("the other cluster's instance after "+after, i, made)
			}
			if _, ok := c.listed(foreign.ID); ok {
				c.Errorf("List has the other cluster's instance %s", foreign.ID)
			}
			own := c.spec()
			c.create(own)
			w := c.watch()
			w.await(own.ID, sdk.StateRunning, c.patience())
			if w.has(foreign.ID) {
				c.Errorf("Watch reports the other cluster's instance %s", foreign.ID)
			}
			c.destroy(own.ID)
			unharmed("Destroy of an instance of this cluster")
			if _, err := c.Driver.Prune(c.Context(), nil); err != nil {
				c.Errorf("Prune: %v", err)
			}
			unharmed("Prune")
			_ = c.Driver.Destroy(c.Context(), foreign.ID, 0) // both success and a refusal are valid
			unharmed("Destroy of its id by this cluster")
			if c.Reopen != nil {
				c.reopen()
				unharmed("a fresh process")
				if _, ok := c.listed(foreign.ID); ok {
					c.Errorf("List of a fresh process has the other cluster's instance %s", foreign.ID)
				}
			}
		},
	},
	{
		"list/beside-changes", "List always has an existing instance while others are created and destroyed",
		func(c *computeRun) {
			steady := c.spec()
			made := c.create(steady)
			var group sync.WaitGroup
			done := make(chan struct{})
			for range 2 {
				specs := []sdk.InstanceSpec{c.spec(), c.spec()}
				group.Go(func() {
					for _, spec := range specs {
						if _, err := c.Driver.Create(c.Context(), spec); err != nil {
							c.Errorf("Create: %v", err)
						}
						if err := c.Driver.Destroy(c.Context(), spec.ID, time.Second); err != nil {
							c.Errorf("Destroy: %v", err)
						}
					}
				})
			}
			go func() { group.Wait(); close(done) }()
			for ended := false; !ended; {
				select {
				case <-done:
					ended = true // then run the loop once more
				case <-time.After(c.aWhile() / 200): // do not overload the backend
				}
				i, ok := c.listed(steady.ID)
				if !ok {
					<-done
					c.Fatalf("List does not have %s, which existed all the time", steady.ID)
				}
				c.same("List during changes", i, made)
			}
		},
	},
	{
		"fingerprint/drift",
		"I3: every process reports the same drift for an instance that was changed by hand, and none for an unchanged one",
		func(c *computeRun) {
			c.needs(c.Change != nil, "Change")
			spec := c.spec()
			made := c.create(spec)
			if i := c.running(spec.ID); hasDrifted(i, made) {
				c.Errorf("before any change, the fingerprint is %s (after Create it was %s) and the drift is %+v",
					i.Fingerprint, made.Fingerprint, i.Drift)
			}
			c.Change(c, spec.ID)
			var changed sdk.Instance
			eventually(c, c.patience(), "the changed instance reports drift or has another fingerprint", func() bool {
				var err error
				changed, err = c.Driver.Inspect(c.Context(), spec.ID)
				if err != nil {
					c.Fatalf("Inspect: %v", err)
				}
				return hasDrifted(changed, made)
			})
			if changed.Drift != nil {
				wantRecent(c, "Drift.since", changed.Drift.Since)
			}
			listed, _ := c.listed(spec.ID)
			c.sameDrift("List", listed, changed)
			if c.Reopen == nil {
				return
			}
			c.reopen()
			var again sdk.Instance
			eventually(c, c.patience(), "a new process reports that the instance was changed", func() bool {
				again, _ = c.listed(spec.ID)
				return hasDrifted(again, made)
			})
			c.sameDrift("List of a fresh process", again, changed)
		},
	},
}

// hasDrifted reports whether an instance differs from the one that was created. It uses the daemon's rule: the drift
// that the driver reports, or otherwise the fingerprint.
func hasDrifted(i, made sdk.Instance) bool {
	if i.Drift != nil {
		return len(i.Drift.Changes) > 0
	}
	return i.Fingerprint != made.Fingerprint
}

// sameDrift checks that two descriptions of an instance report the same drift.
func (c *computeRun) sameDrift(what string, got, want sdk.Instance) {
	c.Helper()
	switch {
	case (got.Drift == nil) != (want.Drift == nil):
		c.Errorf("%s: drift is %+v, want %+v: a driver must report drift always or never", what, got.Drift, want.Drift)
	case got.Drift == nil && got.Fingerprint != want.Fingerprint:
		c.Errorf("%s: fingerprint is %s, want %s", what, got.Fingerprint, want.Fingerprint)
	case got.Drift != nil && !slices.Equal(got.Drift.Changes, want.Drift.Changes):
		c.Errorf("%s: the changes in its drift are %q, want %q", what, got.Drift.Changes, want.Drift.Changes)
	}
}

// empty removes everything in a directory.
func empty(t T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	for n := 0; err == nil && n < len(entries); n++ {
		err = durable.RemoveTree(filepath.Join(dir, entries[n].Name()))
	}
	if err != nil {
		t.Fatalf("emptying the state directory: %v", err)
	}
}
