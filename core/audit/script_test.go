package audit_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/e2e/lib/need"
)

// The script for auditors verifies an export with only Python and openssl.
func TestScript(t *testing.T) {
	script, err := os.ReadFile("../../examples/auditor/check-log.py")
	if err != nil {
		t.Fatal(err)
	}
	secret, public, err := audit.NewKey("dev/n1")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		t.Fatal(err)
	}
	stranger, _ := key(t, "dev/n1")

	old, log := history(t, "dev/4f1c/1", "a", "b", "c", "d"), history(t, "dev/4f1c/2", "a", "b")
	head, err := old.HeadAt(t.Context(), 2)
	if err != nil {
		t.Fatal(err)
	}
	lineage, err := json.Marshal(core.Lineage{Format: 1, Origin: "dev/4f1c/2", Previous: head})
	if err != nil {
		t.Fatal(err)
	}
	propose(t, log, core.Op{Kind: core.KindLineage, ID: "dev/4f1c/2", Value: lineage})
	extend(t, log, "größe", "y", "z")
	propose(t, log, core.Op{Kind: core.KindService, ID: "a", Delete: true, IfSeq: 1})
	signed, kept := export(t, log, signer), checkpoint(t, old, 1, signer)+checkpoint(t, old, 4, signer)+
		checkpoint(t, log, 7, signer)
	_, others, _ := bytes.Cut(export(t, history(t, "dev/4f1c/2", "1", "2", "3", "4", "5", "6", "7")), []byte("record 1 "))
	beforeFirst, _, _ := bytes.Cut(signed, []byte("record 1 "))
	beforeLast, _, _ := bytes.Cut(signed, []byte("record 7 "))

	for _, c := range []struct {
		export     []byte
		kept, want string
	}{
		{signed, kept, "VERIFIED dev/4f1c/2: 7 records, 2 checkpoints match, 1 were discarded by a restore"},
		{signed, kept, `"writes": [{"kind": "service", "id": "a", "value": null}]}`},
		{export(t, log, stranger), kept, "NOT VERIFIED: none of the keys has signed"},
		{bytes.Replace(signed, []byte(`"größe"`), []byte(`"Größe"`), 1), kept, "NOT VERIFIED: record 4 was changed"},
		{beforeLast, kept, "NOT VERIFIED: record 7 is missing"},
		{
			bytes.Join([][]byte{beforeFirst, others}, []byte("record 1 ")), kept,
			"NOT VERIFIED: the records are not those that were signed",
		},
		{signed, checkpoint(t, history(t, "dev/4f1c/1", "a", "B"), 2), "NOT VERIFIED: the first 2 records differ"},
		{export(t, old, signer), checkpoint(t, log, 7), "NOT VERIFIED: the export ends before"},
	} {
		folder := t.TempDir()
		for name, data := range map[string][]byte{
			"check-log.py": script, "log": c.export, "keys": []byte(public + "\r\n"), "kept": []byte(c.kept),
		} {
			if err := os.WriteFile(filepath.Join(folder, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		python := exec.CommandContext(t.Context(), need.Program(t, "python3"), "check-log.py", "log", "keys", "kept")
		python.Dir = folder
		out, err := python.CombinedOutput()
		if (err != nil) != strings.HasPrefix(c.want, "NOT") || !bytes.Contains(out, []byte(c.want)) {
			t.Errorf("want %q: %v\n%s", c.want, err, out)
		}
	}
}
