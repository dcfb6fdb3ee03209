package artifacts

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// pruned is a driver that records what it must keep.
type pruned struct {
	sdk.Compute
	kept string
}

func (p *pruned) Prune(_ context.Context, keep []string) (int64, error) {
	p.kept = strings.Join(keep, " ")
	return 0, nil
}

// retentionConfig needs a bubble of synctest, which waits for the end of the state.
func retentionConfig(t *testing.T) Config {
	s := state.New(coretest.NewStore())
	go func() { _ = s.Run(t.Context()) }()
	return Config{DataDir: t.TempDir(), State: s, Logger: hclog.NewNullLogger()}
}

func openExchange(t *testing.T, config Config) *Exchange {
	t.Helper()
	x, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func changeState(t *testing.T, s *state.State, change func(*state.Tx)) {
	t.Helper()
	_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		change(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPruneKeepsWhatTheStateCannotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := retentionConfig(t)
		x := openExchange(t, config)
		run := func(digest core.Digest, origin string) {
			changeState(t, config.State, func(tx *state.Tx) {
				state.Lineages.Put(tx, origin, core.Lineage{Format: 1, Origin: origin})
				state.Services.Put(tx, "web", core.Service{Format: 1, Name: "web", Active: 1})
				state.Revisions.Put(tx, core.RevisionID("web", 1), core.Revision{
					Format: 1, Service: "web", Number: 1,
					Spec: core.Spec{Compute: core.Compute{Driver: "process"}, Artifact: core.Artifact{Digest: digest}},
				})
			})
		}
		want := func(when, kept string) {
			t.Helper()
			driver := &pruned{kept: "everything"}
			if _, err := (&fetcher{driver, x, "process"}).Prune(t.Context(), nil); driver.kept != kept {
				t.Errorf("%s: %q stays, want %q (%v)", when, driver.kept, kept, err)
			}
		}

		run("old", "c/1/1")
		x.notePinned("process", "new")
		want("during an apply", "new old")
		run("new", "c/1/1")
		want("after it", "new")

		run("old", "c/1/2")
		x = openExchange(t, config)
		want("after a restore", "new old")
		<-time.After(keepAside + time.Hour)
		want("much later", "old")

		if err := os.WriteFile(filepath.Join(config.DataDir, keptDir, retentionFile), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		x = openExchange(t, config)
		want("with a damaged record", "everything")
	})
}

func TestOnlyACurrentStateDeletesDocuments(t *testing.T) {
	for name, c := range map[string]struct {
		current         error
		isFrozen, stays bool
	}{
		"current": {}, "behind": {current: errors.New("no leader"), stays: true}, "restored": {isFrozen: true, stays: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			config := retentionConfig(t)
			config.Current = func(context.Context) error { return c.current }
			if c.isFrozen {
				changeState(t, config.State, func(tx *state.Tx) {
					state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: 1})
				})
			}
			x := openExchange(t, config)
			digest, _, err := x.AddDocument(t.Context(), strings.NewReader("advisories"))
			if err := errors.Join(err, os.Chtimes(x.kept[artifactKey{documents, digest}], time.Now(), time.Now())); err != nil {
				t.Fatal(err)
			}

			go func() { _ = x.KeepDocuments(t.Context()) }()
			<-time.After(2 * keepDocument)
			if x.HasDocument(digest) != c.stays {
				t.Errorf("%s: the document stays: %v", name, !c.stays)
			}
		})
	}
}
