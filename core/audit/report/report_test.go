package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

func TestReport(t *testing.T) {
	n := newNode(t)
	l := quarter(t, n.key)
	r := n.build(t, l, nil)
	for topic, want := range map[string]int{
		"changes": 2, "rollouts": 1, "scaling": 1, "policies": 2, "refusals": 1, "exceptions": 1, "violations": 2,
		"tokens": 1, "members": 1, "certificates": 1,
		"snapshots": 1, "drills": 1, "restores": 0,
	} {
		if have := rows(r, topic); len(have) != want {
			t.Errorf("%s: %d rows, want %d: %v", topic, len(have), want, have)
		}
	}
	if c := rows(r, "changes")[0].Values; c["who"] != "token:ci" || c["what"] != "shop (revision 2)" ||
		c["why"] != hostile || c["policies"] != "set 1" || c["at"] != "2026-01-02T09:00:00Z" {
		t.Errorf("a change: %v", c)
	}
	if p := rows(r, "policies"); p[0].Values["until"] == "" || p[1].Values["until"] != "" ||
		p[1].Values["level"] != "warn" {
		t.Errorf("versions of a policy: %v", p)
	}
	if token := rows(r, "tokens")[0].Values; token["ended_by"] != "local:root" || token["limits"] != "shop" {
		t.Errorf("a token: %v", token)
	}
	f := n.seal(t, r)
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range map[string][]byte{"page": f.HTML(), "JSON": data} {
		for _, trust := range []audit.Trust{{}, n.trust} {
			result, err := Verify(reopen(t, file), trust)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if result.Rows != 15 || result.Unfounded != 0 || result.Trusted != (len(trust.Keys) > 0) {
				t.Errorf("%s: %+v", name, result)
			}
		}
		if _, err := Verify(reopen(t, file), newNode(t).trust); core.CodeOf(err) != core.CodeDenied {
			t.Errorf("%s, with the key of another node: %v", name, err)
		}
	}
}

// Texts of users cannot add elements to the page, and the page loads nothing.
func TestPageIsInert(t *testing.T) {
	n := newNode(t)
	page, _, _ := strings.Cut(string(n.seal(t, n.build(t, quarter(t, n.key), nil)).HTML()), dataEnd)
	if count := strings.Count(page, "<script"); count != 1 {
		t.Errorf("%d script elements, want that of the data", count)
	}
	for _, bad := range []string{"<img", "http://", "https://", "@import", "url("} {
		if strings.Contains(page, bad) {
			t.Errorf("the page has %q in it", bad)
		}
	}
	if text, _, _ := strings.Cut(page, dataBegin); strings.Contains(text, "\u202e") {
		t.Error("what is read can be turned around")
	}
	for _, good := range []string{
		"&lt;/script&gt;&lt;img src=x onerror=alert(1)&gt; --&gt;", "김하늘", "⟨202E⟩",
		"1 January 2026 to 31 January 2026", "default-src 'none'",
	} {
		if !strings.Contains(page, good) {
			t.Errorf("the page lacks %q", good)
		}
	}
}

func TestChangedBytes(t *testing.T) {
	n := newNode(t)
	file := n.seal(t, n.build(t, quarter(t, n.key), nil)).HTML()
	for at := 0; at < len(file); at += 61 {
		changed := bytes.Clone(file)
		changed[at] ^= 1
		f, err := Open(changed)
		if err == nil {
			_, err = Verify(f, n.trust)
		}
		if err == nil {
			t.Fatalf("a change of byte %d of %d is not detected: %q", at, len(file), file[max(0, at-20):at+1])
		}
	}
	for name, changed := range map[string][]byte{
		"cut off": file[:len(file)-1], "longer": append(bytes.Clone(file), '\n'),
		"other line ends": bytes.ReplaceAll(file, []byte("\n"), []byte("\r\n")), "empty": nil,
	} {
		if _, err := Open(changed); err == nil {
			t.Errorf("%s: it opens", name)
		}
	}
}

// A wrong report is found even if a node has signed it.
func TestForged(t *testing.T) {
	n := newNode(t)
	l := quarter(t, n.key)
	for name, forge := range map[string]func(*Report){
		"a reason": func(r *Report) { rows(r, "changes")[1].Values["why"] = "TICKET-1" },
		"an added row": func(r *Report) {
			r.Topics[0].Rows = slices.Insert(r.Topics[0].Rows, 1, r.Topics[0].Rows[0])
			r.Topics[0].Count++
		},
		"a total":           func(r *Report) { r.Topics[0].Count++ },
		"a figure":          func(r *Report) { r.Topics[0].Figures[0].Count = 0 },
		"a control":         func(r *Report) { r.Controls = r.Controls[1:] },
		"the period":        func(r *Report) { r.Period.First++; r.Period.Count-- },
		"no records at all": func(r *Report) { r.Period = Period{} },
		"a record": func(r *Report) {
			r.Records[3].Raw = bytes.Clone(r.Records[3].Raw) // it is the store's
			r.Records[3].Raw[9] ^= 1
		},
		"a record's number":   func(r *Report) { r.Records[len(r.Records)-1].Seq++ },
		"a record left out":   func(r *Report) { r.Records = r.Records[:len(r.Records)-4] },
		"the key's record":    func(r *Report) { r.KeyRecord++ },
		"a checkpoint's size": func(r *Report) { r.Checkpoint = strings.Replace(r.Checkpoint, "\n2", "\n1", 1) },
	} {
		r := n.build(t, l, nil)
		// Controls are shared with the framework: change a copy.
		r.Controls = slices.Clone(r.Controls)
		forge(r)
		f, err := Seal(r, n.signer)
		if err == nil {
			_, err = Verify(reopen(t, f.HTML()), n.trust)
		}
		if core.CodeOf(err) != core.CodeCorrupt {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// With the whole log, a missing row is found.
func TestOmission(t *testing.T) {
	n := newNode(t)
	l := quarter(t, n.key)
	var export bytes.Buffer
	if _, err := audit.Export(t.Context(), &export, l, n.signer); err != nil {
		t.Fatal(err)
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(export.Bytes())), nil }
	r := n.build(t, l, nil)
	if result, err := VerifyWith(reopen(t, n.seal(t, r).HTML()), n.trust, open); err != nil || !result.Complete {
		t.Fatalf("%+v, %v", result, err)
	}
	for i := range r.Topics {
		if r.Topics[i].ID == "refusals" {
			r.Topics[i].Rows, r.Topics[i].Count = []Row{}, 0
		}
	}
	file := n.seal(t, r).HTML()
	if _, err := Verify(reopen(t, file), n.trust); err != nil {
		t.Errorf("without the log: %v", err)
	}
	if _, err := VerifyWith(reopen(t, file), n.trust, open); core.CodeOf(err) != core.CodeCorrupt ||
		!strings.Contains(err.Error(), "refusals") {
		t.Errorf("with the log: %v", err)
	}
}

func TestHashesOnly(t *testing.T) {
	n := newNode(t)
	f := n.seal(t, n.build(t, quarter(t, n.key), func(r *Request) { r.HashesOnly = true }))
	result, err := Verify(reopen(t, f.HTML()), audit.Trust{})
	if err != nil || result.Unfounded != 15 || result.Records == 0 {
		t.Errorf("%+v, %v", result, err)
	}
	var r Report
	if err := json.Unmarshal(f.Data, &r); err != nil {
		t.Fatal(err)
	}
	for _, rec := range r.Records {
		if bytes.Contains(rec.Raw, []byte("GREETING")) {
			t.Errorf("record %d is there with its contents", rec.Seq)
		}
	}
}

func TestKeptCheckpoints(t *testing.T) {
	n := newNode(t)
	l := quarter(t, n.key)
	kept, err := l.HeadAt(t.Context(), 9)
	if err != nil {
		t.Fatal(err)
	}
	f := n.seal(t, n.build(t, l, func(r *Request) { r.Earlier = []uint64{9, 1} }))
	verify := func(heads ...core.TreeHead) (Result, error) {
		return Verify(reopen(t, f.HTML()), audit.Trust{Keys: n.trust.Keys, Heads: heads})
	}
	before, err := l.HeadAt(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	before.Origin = "dev/4f1c/1" // the log that was restored
	lost := core.TreeHead{Origin: before.Origin, Size: 5}
	unproven := core.TreeHead{Origin: kept.Origin, Size: 8}
	if result, err := verify(kept, before, lost, unproven); err != nil || result.Kept != 2 || result.Lost != 1 ||
		!slices.Equal(result.Unproven, []uint64{8}) {
		t.Errorf("%+v, %v", result, err)
	}
	rewritten := kept
	rewritten.Root[0] ^= 1
	if _, err := verify(rewritten); core.CodeOf(err) != core.CodeCorrupt || !strings.Contains(err.Error(), "rewritten") {
		t.Errorf("another history: %v", err)
	}
	if _, err := verify(core.TreeHead{Origin: "prod/1/1", Size: 3}); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("another cluster's checkpoint: %v", err)
	}
}

func TestPeriods(t *testing.T) {
	n := newNode(t)
	l := quarter(t, n.key)
	for name, c := range map[string]struct {
		from, to time.Time
		zone     string
		count    uint64
		page     string
	}{
		"no record in it":   {january.AddDate(0, 0, 19), january.AddDate(0, 0, 20), "", 0, "no record"},
		"before everything": {january.AddDate(-1, 0, 0), january.AddDate(-1, 0, 1), "", 0, "No service was changed."},
		"not over yet":      {january.AddDate(0, 0, 25), january.AddDate(9, 0, 0), "", 1, "after the period"},
		"another zone": {
			january.Add(-time.Hour), january.AddDate(0, 1, 0).Add(-time.Hour), "Europe/Berlin", 16,
			"2026-01-02 10:00:00 &#43;01:00",
		},
	} {
		r := n.build(t, l, func(r *Request) { r.From, r.To, r.Zone = c.from, c.to, c.zone })
		f := n.seal(t, r)
		if _, err := Verify(reopen(t, f.HTML()), n.trust); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if r.Period.Count != c.count || !strings.Contains(string(f.HTML()), c.page) {
			t.Errorf("%s: %+v; the page lacks %q: %v", name, r.Period, c.page, !strings.Contains(string(f.HTML()), c.page))
		}
	}
	for name, change := range map[string]func(*Request){
		"backwards": func(r *Request) { r.To = r.From }, "a framework": func(r *Request) { r.Framework = "pci" },
		"a zone": func(r *Request) { r.Zone = "Mars/Base" }, "the machine's zone": func(r *Request) { r.Zone = "Local" },
	} {
		request := n.request(l)
		change(&request)
		if _, err := Build(t.Context(), l, request, n.signer); core.CodeOf(err) != core.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A log of 100,000 changes results in a report of limited size, with limited memory.
func TestLargeLog(t *testing.T) {
	n := newNode(t)
	l := newLog(t, "dev/4f1c/1")
	l.write("agent:n1", "agent.report", "", put(t, core.KindNode, "n1", core.Node{Format: 1, Name: "n1", Key: n.key}))
	l.on(1)
	service := put(t, core.KindService, "shop", core.Service{Format: 1, Name: "shop", Count: 2})
	for i := range 100_000 {
		why := ""
		if i%10 > 0 {
			why = "TICKET"
		}
		l.write("token:ci", "service.scale", why, service)
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	r := n.build(t, l, nil)
	runtime.GC()
	runtime.ReadMemStats(&after)
	if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > 8<<20 {
		t.Errorf("the report keeps %d bytes", grown)
	}
	file := n.seal(t, r).HTML()
	if len(file) > 2<<20 {
		t.Errorf("the report has %d bytes", len(file))
	}
	changes := r.Topics[0]
	if changes.Count != 100_000 || len(changes.Rows) != MaxRows || changes.Figures[0].Count != 10_000 ||
		!strings.Contains(string(file), "random sample: 250 of 100000") {
		t.Errorf("%d of %d rows, %v", len(changes.Rows), changes.Count, changes.Figures)
	}
	if result, err := Verify(reopen(t, file), n.trust); err != nil || !slices.Equal(result.Sampled, []string{"changes"}) {
		t.Errorf("%+v, %v", result, err)
	}
}

// A report in JSON stays valid when other programs write it again: without escapes, or as UTF-16.
func TestReportAsSaved(t *testing.T) {
	n := newNode(t)
	r := n.build(t, quarter(t, n.key), func(*Request) {})
	r.Version = "<1 & >2"
	data, err := n.seal(t, r).MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	plain := strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&").Replace(string(data))
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(data)
	if err != nil {
		t.Fatal(err)
	}
	for _, saved := range [][]byte{[]byte(plain), wide} {
		if _, err := Verify(reopen(t, saved), n.trust); err != nil {
			t.Error(err)
		}
	}
}

// The script for auditors verifies a report with only openssl and sha256sum.
func TestScript(t *testing.T) {
	script, err := os.ReadFile("../../../examples/auditor/check-report.sh")
	if err != nil {
		t.Fatal(err)
	}
	n := newNode(t)
	folder := t.TempDir()
	check := filepath.Join(folder, "check-report.sh")
	if err := os.WriteFile(check, script, 0o700); err != nil {
		t.Fatal(err)
	}
	run := func(file []byte, key string) (string, error) {
		path := filepath.Join(folder, "report.html")
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), "bash", check, path, key).CombinedOutput()
		return string(out), err
	}
	l := quarter(t, n.key)
	r := n.build(t, l, func(r *Request) { r.HashesOnly = true })
	r.Records = slices.Clone(r.Records)
	for _, hashes := range []bool{false, true} {
		r := n.build(t, l, func(r *Request) { r.HashesOnly = hashes })
		want := fmt.Sprintf("%d records are in the log dev/4f1c/2 of 24 records", len(r.Records))
		if out, err := run(n.seal(t, r).HTML(), n.key); err != nil || !strings.Contains(out, want) {
			t.Errorf("want %q: %v\n%s", want, err, out)
		}
	}
	file := n.seal(t, r).HTML()
	if out, err := run(bytes.Replace(file, []byte("SOC 2"), []byte("SOC 3"), 1), n.key); err == nil ||
		!strings.Contains(out, "the page was changed") {
		t.Errorf("a changed page: %v\n%s", err, out)
	}
	if out, err := run(file, newNode(t).key); err == nil {
		t.Errorf("another key: %s", out)
	}
	r.Records[5].Path[1][0] ^= 1
	if out, err := run(n.seal(t, r).HTML(), n.key); err == nil || !strings.Contains(out, "is not in the log") {
		t.Errorf("a record that is not in the log: %v\n%s", err, out)
	}
}
