package artifacts

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// A document stays as long as the state refers to it, also after restarts. Snapshots with artifacts include it.
func TestDocumentsStayWhileTheyAreNeeded(t *testing.T) {
	s := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	if err := s.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	open := func() *Exchange {
		x, err := New(Config{DataDir: dir, State: s, Logger: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	x := open()
	text := "the known vulnerabilities"
	digest, size, err := x.AddDocument(t.Context(), strings.NewReader(text))
	if err != nil || digest != core.DigestBytes([]byte(text)) || size != int64(len(text)) {
		t.Fatalf("%s of %d bytes, %v", digest, size, err)
	}
	other, _, err := x.AddDocument(t.Context(), strings.NewReader("an unused document"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Advisories.Put(tx, "osv", core.AdvisorySource{Format: 1, Name: "osv", Digest: digest})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	x = open()
	x.dropDocuments(time.Now())
	if !x.HasDocument(other) {
		t.Error("a document was deleted before the state could refer to it")
	}
	x.dropDocuments(time.Now().Add(2 * keepDocument))
	if _, err := x.OpenDocument(t.Context(), other); !core.IsNotFound(err) {
		t.Errorf("a document that nothing refers to: %v", err)
	}
	file, err := x.OpenDocument(t.Context(), digest)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if got, err := io.ReadAll(file); err != nil || string(got) != text {
		t.Errorf("it says %q, %v", got, err)
	}
	needed := x.Needed(core.SnapshotParts{Artifacts: true})
	if len(needed) != 1 || needed[0].Digest != digest {
		t.Fatalf("a snapshot has %v", needed)
	}
	var out strings.Builder
	if err := x.Export(t.Context(), needed[0].Driver, digest, &out); err != nil || out.String() != text {
		t.Errorf("a snapshot gets %q, %v", out.String(), err)
	}
	if err := os.Remove(filepath.Join(dir, keptDir, documents,
		strings.TrimPrefix(string(digest), "sha256:"))); err != nil {
		t.Fatal(err)
	}
	if _, err := open().OpenDocument(t.Context(), digest); !core.IsNotFound(err) {
		t.Errorf("a document that is lost: %v", err)
	}
}
