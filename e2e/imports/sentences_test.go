package imports

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// sentenceReaders has each file that searches or compares a text, and in how many lines, by the reason. A decision
// about a sentence of instar itself has no place here: it needs a field. Only core/legacy.go reads such sentences, in
// the records of earlier releases.
var sentenceReaders = map[string]map[string]int{
	"servers of earlier releases have no code for this refusal": {
		"core/api/client/error_limit.go": 1, "core/api/client/sessions.go": 1, "core/api/client/unreachable.go": 2,
	},
	"the text comes from a library, which has no type for this error": {
		"cmd/instar/app.go": 1, "cmd/instard/app.go": 1, "core/platform/compose/load.go": 1,
		"core/feature/acme/dns_cloudflare.go": 3, "core/node/agent/health/probe.go": 1,
		"core/platform/bucket/cloud/failure.go": 1, "core/policy/explain.go": 8, "core/spec/parse.go": 1,
	},
	"the text comes from another program": {
		"cmd/instar/internal/deploy/build/base.go": 1, "cmd/instar/internal/remote/sudo.go": 1,
		"core/platform/restic/errors.go": 1,
	},
	"the text comes from a driver, and is searched for a secret or for the name of a setting": {
		"core/node/artifacts/upload.go": 1, "core/platform/driverhost/scrub.go": 3,
	},
	"a user has asked for this search": {"core/feature/auditlog/search.go": 1, "core/policy/testcase.go": 1},
	"it shortens a user's reason, or keeps a text from being printed twice": {
		"core/deploy/admission/admission.go": 1, "core/server/console/static/lib/api.js": 1,
		"cmd/instar/internal/follow/rollouts.go": 1,
	},
}

func TestLogicReadsNoSentence(t *testing.T) {
	allowed := map[string]int{}
	for _, files := range sentenceReaders {
		for file, count := range files {
			allowed[file] += count
		}
	}

	visit := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !isSource(file) {
			return err
		}

		lines, err := SentenceReads("../../" + file)
		if len(lines) != allowed[file] && file != "core/legacy.go" {
			t.Errorf("%s reads sentences in the lines %v, and sentenceReaders allows %d. Add a typed field instead",
				file, lines, allowed[file])
		}
		delete(allowed, file)
		return err
	}
	for _, folder := range []string{"cmd", "core", "raftstore"} {
		if err := fs.WalkDir(os.DirFS("../.."), folder, visit); err != nil {
			t.Fatal(err)
		}
	}
	if len(allowed) > 0 {
		t.Errorf("listed files that do not exist: %v", allowed)
	}
}

func isSource(file string) bool {
	isOfTests := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "test/")
	return !isOfTests && slices.Contains([]string{".go", ".js"}, filepath.Ext(file))
}

func TestSentenceReadsAreFound(t *testing.T) {
	for _, c := range []struct {
		name, code string
		isRead     bool
	}{
		{"a.go", `strings.HasPrefix(r.Reason, "patch ")`, true},
		{"a.go", `text := strings.TrimSpace(p.Waiting); _ = pattern.MatchString(text)`, true},
		{"a.go", `_ = inst.Reason == reasonOf(move)`, true},
		{"a.go", `_ = "starting" != t.Reason`, true},
		{"a.go", `strings.Contains(err.Error(), "full")`, true},
		{"a.go", `_ = r.Reason == "" || a.Message != b.Message`, false},
		{"a.go", `strings.HasPrefix(r.Name, "web")`, false},
		{"a.js", `risk.message.includes('last copy')`, true},
		{"a.js", `GOES_ON.test(risk.message)`, true},
		{"a.js", `message === 'no leader'`, true},
		{"a.js", `hint === '' || code === 'no_leader'`, false},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte("package p\nfunc f() {\n"+c.code+"\n}"), 0o600); err != nil {
			t.Fatal(err)
		}

		lines, err := SentenceReads(path)
		if err != nil || slices.Equal(lines, []int{3}) != c.isRead {
			t.Errorf("%s: lines %v, error %v", c.code, lines, err)
		}
	}
}
