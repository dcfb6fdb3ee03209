package snapshot_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"testing"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/feature/backup/snapshot"
	"github.com/instarhq/instar/core/state"
)

// The log has every drill with its principal, also a failed one.
func TestDrillIsRecorded(t *testing.T) {
	f := newFixture(t)
	store := coretest.NewStore()
	st := state.New(store)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); _ = st.Run(ctx) }() // ends with ctx
	defer func() { cancel(); <-ended }()
	s := snapshot.Service{Repository: f.repository, State: st, Cluster: "dev", Key: f.repository.Maker.Keys[0]}
	dir := t.TempDir()
	drill := func() core.Drill {
		t.Helper()
		report, _ := s.Drill(t.Context(), core.Meta{Principal: "token:ops", Verb: "snapshot.drill"}, dir, nil)
		if report.Unrecorded != "" {
			t.Fatal(report.Unrecorded)
		}
		object, err := store.Get(t.Context(), core.KindDrill, core.DrillObject, 0)
		if err != nil {
			t.Fatal(err)
		}
		var d core.Drill
		if err := json.Unmarshal(object.Value, &d); err != nil {
			t.Fatal(err)
		}
		return d
	}
	if d := drill(); d.Failure == "" || d.File != "" || d.Place != dir {
		t.Errorf("without a snapshot: %+v", d)
	}
	file, _, err := s.Repository.Save(t.Context(), dir, core.SnapshotParts{})
	if err != nil {
		t.Fatal(err)
	}
	if d := drill(); d.Failure != "" || d.File != file.Name || d.Records != 41 {
		t.Errorf("with one: %+v", d)
	}
	rec, err := store.Record(t.Context(), 2)
	if err != nil || rec.Txn.Meta.Principal != "token:ops" {
		t.Errorf("%+v, %v", rec.Txn.Meta, err)
	}
}

// A node with a new key reads the snapshot from which its cluster was restored, for the keys of secrets. It refuses
// others.
func TestVerifyAfterRestore(t *testing.T) {
	f, dir := newFixture(t), t.TempDir()
	st, _ := scheduling(t, f)
	_, key, err := note.GenerateKey(rand.Reader, "dev/new")
	if err != nil {
		t.Fatal(err)
	}
	s := snapshot.Service{Repository: f.repository, State: st, Cluster: "dev", Key: key}
	file, manifest, err := s.Repository.Save(t.Context(), dir, core.SnapshotParts{})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, file.Name)
	if _, err := s.Verify(t.Context(), path, nil, false); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a snapshot of an unknown node: %v", err)
	}
	receipt, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Lineages.Put(tx, "next", core.Lineage{Format: core.Format, Origin: "next", Previous: manifest.Head})
		return nil
	})
	if err == nil {
		err = st.Wait(t.Context(), receipt.Seq)
	}
	if err != nil {
		t.Fatal(err)
	}
	if report, err := s.Verify(t.Context(), path, nil, false); err != nil || report.Manifest.Head != manifest.Head ||
		len(report.SignedBy) != 0 {
		t.Errorf("the restored snapshot: %+v, %v", report, err)
	}
}
