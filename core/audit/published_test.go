package audit_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/text/encoding/unicode"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/coretest"
)

// history is a log in which equal values make equal records.
func history(t *testing.T, origin string, values ...string) *coretest.Store {
	t.Helper()
	s := coretest.NewStore(coretest.WithOrigin(origin),
		coretest.WithNow(func() time.Time { return time.Unix(1_800_000_000, 0) }))
	extend(t, s, values...)
	return s
}

func extend(t *testing.T, s *coretest.Store, values ...string) {
	t.Helper()
	for _, value := range values {
		propose(t, s, core.Op{Kind: core.KindService, ID: value, Value: fmt.Appendf(nil, "%q", value), IfSeq: core.AnySeq})
	}
}

func checkpoint(t *testing.T, s core.Log, size uint64, signers ...note.Signer) string {
	t.Helper()
	head, err := s.HeadAt(t.Context(), size)
	if err != nil {
		t.Fatal(err)
	}
	text, err := audit.SignCheckpoint(head, signers...)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// sent is a record in the form of a stream, with the fields that are read.
func sent(t *testing.T, s core.Log, seq uint64) string {
	t.Helper()
	record, err := s.Record(t.Context(), seq)
	if err != nil {
		t.Fatal(err)
	}
	head, err := s.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	data, err := json.Marshal(map[string]any{"origin": head.Origin, "seq": seq, "leaf_hash": record.LeafHash, "verb": "x"})
	if err != nil {
		t.Fatal(err)
	}
	return string(data) + "\n"
}

func compare(t *testing.T, s audit.Source, live bool, trust audit.Trust, kept ...string) (audit.Report, error) {
	t.Helper()
	trust.Published, trust.Live = audit.NewPublished(), live
	for i, text := range kept {
		if err := trust.Published.Add(fmt.Sprintf("file %d", i), strings.NewReader(text), trust); err != nil {
			t.Fatal(err)
		}
	}
	return audit.VerifyExport(bytes.NewReader(export(t, s)), audit.Trust{Published: trust.Published, Live: live})
}

func TestPublished(t *testing.T) {
	signer, key := key(t, "dev/n1")
	const origin = "dev/4f1c/1"
	honest := history(t, origin, "a", "b", "c", "d", "e", "f", "g", "h")
	// An attacker with the keys has rewritten the log from the fifth record on. It is valid by itself.
	rewritten := history(t, origin, "a", "b", "c", "d", "E", "f", "g", "h")
	shorter := history(t, origin, "a", "b", "c")
	if _, err := audit.VerifyExport(bytes.NewReader(export(t, rewritten)), audit.Trust{}); err != nil {
		t.Fatal(err)
	}
	heads := checkpoint(t, honest, 3, signer) + checkpoint(t, honest, 6, signer) + "\r\n" +
		checkpoint(t, honest, 8, signer)
	report, err := compare(t, honest, true, audit.Trust{Keys: []note.Verifier{key}}, heads,
		sent(t, honest, 2)+sent(t, honest, 7), string(export(t, honest, signer)))
	if err != nil || report.Published.Checkpoints != 4 || report.Published.Records != 10 || report.Published.Through != 8 {
		t.Fatalf("%+v, %v", report.Published, err)
	}
	for _, c := range []struct {
		kept, want string
		from       uint64
	}{
		{heads, "from one of the records 4 to 6 on: the first 3 are as published", 4},
		{sent(t, honest, 5), "from record 5 on", 5},
		{string(export(t, honest)), "from record 5 on", 5},
		{checkpoint(t, honest, 8), "its first 8 records have another root", 1},
	} {
		report, err := compare(t, rewritten, true, audit.Trust{}, c.kept)
		if core.CodeOf(err) != core.CodeCorrupt || report.Failure == nil || report.Failure.Seq != c.from ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("want %q: %+v, %v", c.want, report.Failure, err)
		}
	}
	if _, err := compare(t, shorter, true, audit.Trust{}, checkpoint(t, shorter, 3),
		checkpoint(t, honest, 8)); err == nil || !strings.Contains(err.Error(), "missing at its end") {
		t.Errorf("a log that was cut off: %v", err)
	}
	// An export that was made before the newest checkpoint is only older.
	if report, err := compare(t, shorter, false, audit.Trust{}, checkpoint(t, shorter, 3),
		checkpoint(t, honest, 8)); err != nil || report.Published.Newer != 1 {
		t.Errorf("an older export: %+v, %v", report.Published, err)
	}
	if _, err := compare(t, honest, true, audit.Trust{},
		checkpoint(t, history(t, "dev/other/1", "a"), 1)); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("with nothing but another log's checkpoint: %v", err)
	}
}

// Records that a restore has undone do not count as rewritten. Those that it has kept must match.
func TestPublishedBeforeARestore(t *testing.T) {
	old := history(t, "dev/4f1c/1", "a", "b", "c", "d", "e", "f")
	for _, c := range []struct {
		values []string
		ok     bool
	}{{[]string{"a", "b", "c"}, true}, {[]string{"a", "B", "c"}, false}} {
		restored := history(t, "dev/4f1c/2", c.values...)
		head, err := old.HeadAt(t.Context(), 3)
		if err != nil {
			t.Fatal(err)
		}
		lineage, err := json.Marshal(core.Lineage{Format: 1, Origin: "dev/4f1c/2", Previous: head})
		if err != nil {
			t.Fatal(err)
		}
		propose(t, restored, core.Op{Kind: core.KindLineage, ID: "dev/4f1c/2", Value: lineage})
		extend(t, restored, "x", "y", "z")
		report, err := compare(t, restored, true, audit.Trust{}, checkpoint(t, old, 2), checkpoint(t, old, 5),
			sent(t, old, 6), checkpoint(t, restored, 6))
		if c.ok && (err != nil || report.Published.Lost != 2 || report.Published.Checkpoints != 2) ||
			!c.ok && core.CodeOf(err) != core.CodeCorrupt {
			t.Errorf("%v: %+v, %v", c.values, report.Published, err)
		}
	}
}

// An auditor saves checkpoints and records with the tools of Windows, or copies them from a mail.
func TestPublishedAsSaved(t *testing.T) {
	signer, key := key(t, "dev/n1")
	log := history(t, "dev/4f1c/1", "a", "b")
	for _, text := range []string{checkpoint(t, log, 2, signer), sent(t, log, 1)} {
		crlf := strings.ReplaceAll(text, "\n", "\r\n")
		wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
		if err != nil {
			t.Fatal(err)
		}
		for _, saved := range []string{wide, "\uFEFF" + crlf, "\n  " + strings.ReplaceAll(text, "\n", " \n  ")} {
			report, err := compare(t, log, true, audit.Trust{Keys: []note.Verifier{key}}, saved)
			if err != nil || report.Published.Checkpoints+report.Published.Records != 1 {
				t.Errorf("%q: %+v, %v", saved, report.Published, err)
			}
		}
	}
	converted := bytes.ReplaceAll(export(t, log), []byte("\n"), []byte("\r\n"))
	if _, err := audit.VerifyExport(bytes.NewReader(converted), audit.Trust{}); err == nil ||
		!strings.Contains(err.Error(), "the line ends or the encoding") {
		t.Errorf("an export with other line ends: %v", err)
	}
}

func TestPublishedIsSomethingElse(t *testing.T) {
	for name, text := range map[string]string{
		"text": "hello\n", "empty": "", "other JSON": `{"a":1}`, "half": `{"origin":"a/b/1","seq":`,
	} {
		if err := audit.NewPublished().Add(name, strings.NewReader(text),
			audit.Trust{}); core.CodeOf(err) != core.CodeUnsupported {
			t.Errorf("%s: %v", name, err)
		}
	}
}
