package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/e2e/soak/catalog"
)

const fourTests = `package a

import "testing"

type marks struct{}

func (marks) Only(*testing.T) {}

var soak marks

func TestFails(t *testing.T)  { soak.Only(t); t.Error("the wrong rows") }
func TestPasses(t *testing.T) { soak.Only(t) }
func TestSkips(t *testing.T)  { soak.Only(t); t.Skip("no engine") }
func TestWaits(t *testing.T)  { soak.Only(t) }
func TestShort(t *testing.T)  {}
`

// Three of four real tests run. The next run goes on with the fourth, and other inputs owe them all again.
func TestASoakGoesOn(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	write(t, "go.mod", "module m\n")
	write(t, "e2e/a/a_test.go", fourTests)
	jobs, err := findJobs([]string{"./e2e/a"}, "trixie")
	failOn(t, err)
	jobs, err = ofParts(jobs, []string{"a"})
	failOn(t, err)

	keys := func(key string) map[string]string {
		all := map[string]string{}
		for _, j := range jobs {
			all[j.String()] = key
		}
		return all
	}
	first, err := openLedger(ledgerFile, keys("one"))
	failOn(t, err)
	var printed strings.Builder
	s := &scheduler{
		out: &printed, places: 2, load: func() float64 { return 1 },
		execute: newExecutor(t.TempDir(), "env").execute, record: first.record,
	}
	o, err := s.run(t.Context(), first.owed(jobs)[:3])
	failOn(t, err)

	got := fmt.Sprint(o.passed, o.failed, o.skipped, strings.Count(printed.String(), "the wrong rows"))
	if got != "1 [e2e/a TestFails] [e2e/a TestSkips] 2" {
		t.Errorf("passed, failed, skipped and printed failures: %s\n%s", got, &printed)
	}
	for version, want := range map[string]string{
		"one": "[e2e/a TestWaits e2e/a TestSkips e2e/a TestFails]",
		"two": "[e2e/a TestWaits e2e/a TestPasses e2e/a TestSkips e2e/a TestFails]",
	} {
		next, err := openLedger(ledgerFile, keys(version))
		failOn(t, err)
		if got := fmt.Sprint(next.owed(jobs)); got != want {
			t.Errorf("%s owes %s, want %s", version, got, want)
		}
	}
}

func TestAPassWithTheRaceDetectorCountsApart(t *testing.T) {
	jobs := []job{
		{folder: "e2e/a", test: catalog.Test{Name: "TestPlain", Kind: catalog.Plain}},
		{folder: "e2e/a", test: catalog.Test{Name: "TestPlain", Kind: catalog.Plain}, suite: "trixie"},
		{folder: "e2e/a", test: catalog.Test{Name: "TestRaced", Kind: catalog.Raced}},
		{folder: "e2e/host", test: catalog.Test{Name: "TestLife", Kind: catalog.Host}},
		{folder: "benchmarks"},
	}

	raced := withRaceDetector(jobs)
	if got := fmt.Sprint(raced); got != "[e2e/a TestPlain (race) e2e/a TestRaced]" {
		t.Fatalf("with the race detector: %s", got)
	}
	if raced[0].test.Kind != catalog.Raced {
		t.Errorf("%s is built as %s", raced[0], raced[0].test.Kind)
	}
}

func TestCostsNameTheDearestFirst(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ledger")

	// Each sitting is killed after its last job, and its time still counts.
	sit := func(j job, attempts ...result) {
		synctest.Test(t, func(t *testing.T) {
			l, err := openLedger(path, nil)
			failOn(t, err)
			for _, r := range attempts {
				synctest.Sleep(r.took)
				failOn(t, l.record(j, r))
			}
		})
	}
	sit(steps[0], result{took: time.Hour, processor: time.Second})
	sit(steps[1], result{took: time.Second, err: errors.New("exit status 1")},
		result{took: time.Minute, processor: time.Minute})

	l, err := openLedger(path, nil)
	failOn(t, err)
	var printed strings.Builder
	l.printCosts(&printed, steps[:2])
	const want = `processor      time  the dearest jobs
     60 s      60 s  plugins/kubernetes
      1 s    3600 s  plugins/ec2
     61 s    3660 s  all that have passed
All sittings of this ledger took 1h1m1s. Failed attempts: 1.
`
	if printed.String() != want {
		t.Errorf("got\n%swant\n%s", &printed, want)
	}
}

func TestMain(m *testing.M) {
	adoptIfAsked()
	m.Run()
}

// The kernel ends the orphan after one second of processor time, and the shell waits for the end of its output.
func TestAnOrphanIsCounted(t *testing.T) {
	const script = `pid=$( (sh -c 'echo $$; ulimit -t 1; while :; do :; done' &) )
		while [ -e /proc/$pid ]; do sleep 0.1; done`
	r := runProcess(adopting(t.Context(), "sh", "-c", script))
	if r.err != nil || r.processor < time.Second/2 {
		t.Errorf("%+v", r)
	}
}

func TestUnknownPart(t *testing.T) {
	_, err := ofParts(steps, []string{"debain"})
	if err == nil || !strings.HasSuffix(err.Error(), `"debain"; the parts are: benchmarks plugins`) {
		t.Errorf("got %v", err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	failOn(t, os.MkdirAll(filepath.Dir(path), 0o755))
	failOn(t, os.WriteFile(path, []byte(text), 0o600))
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
