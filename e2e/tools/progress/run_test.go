package main

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
)

func TestRun(t *testing.T) {
	const pkg = "github.com/instarhq/instar/core"
	passes := event{Action: "pass", Package: pkg, Test: "TestA"}
	output := func(test, text string) event { return event{Action: "output", Package: pkg, Test: test, Output: text} }
	for name, tt := range map[string]struct {
		events []event
		want   string
		status int
	}{
		"passes quietly": {
			events: []event{output("TestA", "chatter\n"), passes, {Action: "pass", Package: pkg, Elapsed: 2}},
			want:   "ok   core (2 s)\n1 passed, 0 failed\n",
		},
		"a failure comes at once, and again at the end": {
			events: []event{output("TestB", "the cause\n"), {Action: "fail", Package: pkg, Test: "TestB"}, passes},
			want:   "FAIL core TestB (0 s)\nthe cause\nFAIL core TestB\n1 passed, 1 failed\n", status: 1,
		},
		"a crash": {
			events: []event{passes, output("TestB", "panic: no\n"), {Action: "fail", Package: pkg}},
			want:   "FAIL core (0 s)\npanic: no\nFAIL core\n1 passed, 1 failed\n", status: 1,
		},
		"left out": {
			events: []event{
				passes, output("TestB", "    b_test.go:7: it needs root\n"), {Action: "skip", Package: pkg, Test: "TestB"},
			},
			want: "left out (it needs root): TestB\n1 passed, 0 failed\n",
		},
		"checks that do not apply share a line": {
			events: []event{
				passes,
				output("TestB/x", "    suite.go:7: not run: it has no logs\n"),
				{Action: "skip", Package: pkg, Test: "TestB/x"},
				output("TestB/y", "    suite.go:7: the driver does not declare capability \"tcp\"\n"),
				{Action: "skip", Package: pkg, Test: "TestB/y"},
			},
			want: "left out, as expected (all drivers share one suite, and these checks do not apply): 2\n" +
				"1 passed, 0 failed\n",
		},
		"an empty message is no reason": {
			events: []event{passes, output("TestB", "    b_test.go:7: \n"), {Action: "skip", Package: pkg, Test: "TestB"}},
			want:   "left out (no reason given): TestB\n1 passed, 0 failed\n",
		},
		"nothing ran": {want: "0 passed, 0 failed\n", status: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			r := newRun(&out)
			for _, e := range tt.events {
				line, _ := json.Marshal(e)
				r.read(string(line))
			}
			status := r.finish()
			if got := strings.ReplaceAll(out.String(), " 0:00 ", ""); got != tt.want || status != tt.status {
				t.Errorf("%s: status %d, and\n%swant %d, and\n%s", name, status, got, tt.status, tt.want)
			}
		})
	}
}
