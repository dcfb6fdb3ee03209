package receiver

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk/sdktest"
)

// The example in Python accepts records and checkpoints with a valid signature, and lists the checkpoints.
func TestExampleAuditor(t *testing.T) {
	need.Program(t, "python3")
	address := sdktest.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	folder := filepath.Join(t.TempDir(), "kept")
	cmd := exec.CommandContext(t.Context(), "python3", "../../../../examples/auditor/auditor.py", port, folder)
	cmd.Env = []string{"SECRET=between us"}
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Wait() }()
	defer func() { _ = cmd.Process.Kill() }()

	store := coretest.NewStore()
	for i := range 3 {
		op := core.Op{Kind: core.KindService, ID: fmt.Sprint(i), Value: []byte(`{"format":1}`)}
		if _, err := store.Propose(t.Context(),
			core.Txn{Meta: core.Meta{Principal: "test", Verb: "test.put"}, Ops: []core.Op{op}}); err != nil {
			t.Fatal(err)
		}
	}
	head, err := store.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	d := &Delivery{Name: Name(head.Origin, 1, 3)}
	for seq := range head.Size {
		rec, err := store.Record(t.Context(), seq+1)
		if err != nil {
			t.Fatal(err)
		}
		d.Records = append(d.Records, Describe(head.Origin, &rec, noSchema))
	}
	stream := core.Stream{
		Name: "auditor", Content: core.StreamRecords, URL: "http://" + address, Every: core.Duration(time.Second),
	}
	open := func(secret string) Receiver {
		r, err := Open(stream, credentialsFor(t, nil, map[string]string{fileSecret: secret}))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	known := open("between us")
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(2 * time.Minute); known.Send(t.Context(), d) != nil; <-tick.C { // until it listens
		if time.Now().After(deadline) {
			t.Fatal("the auditor takes nothing")
		}
	}
	if err := open("a guess").Send(t.Context(), d); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("with another secret: %v", err)
	}
	checkpoint, err := audit.SignCheckpoint(head)
	if err != nil {
		t.Fatal(err)
	}
	if err := known.Send(t.Context(), &Delivery{Name: "x", TreeHead: checkpoint}); err != nil {
		t.Fatal(err)
	}
	answer, err := http.Get("http://" + address + "/checkpoints")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	if err != nil || string(text) != checkpoint {
		t.Errorf("the auditor shows %q, %v", text, err)
	}
	published := audit.NewPublished()
	if err := published.Add("auditor", strings.NewReader(string(text)), audit.Trust{}); err != nil {
		t.Error(err)
	}
}
