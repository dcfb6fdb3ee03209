package report

import (
	"flag"
	"io"
	"os"
	"strings"
	"testing"
)

func TestShortRunKeepsTheResults(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Cleanup(func() { isShort = false })
	for _, run := range []struct {
		args   string
		rounds int
	}{{"", 7}, {"-short", 1}, {"-rounds 3 -short", 3}} {
		flags := flag.NewFlagSet("bench", flag.ContinueOnError)
		rounds := flags.Int("rounds", 7, "")
		if err := parseFlags(flags, strings.Fields(run.args), "-rounds 1"); err != nil || *rounds != run.rounds {
			t.Fatalf("%q: %d rounds, %v; want %d", run.args, *rounds, err, run.rounds)
		}
		if err := Write(io.Discard, "x", []Row{{Metric: "rounds", Value: float64(*rounds)}}); err != nil {
			t.Fatal(err)
		}
		if file, err := os.ReadFile("build/bench-x.json"); err != nil || !strings.Contains(string(file), `"value": 7`) {
			t.Errorf("after a run with %q, the results are %s, %v", run.args, file, err)
		}
	}
}
