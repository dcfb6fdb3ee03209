package agent

import (
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestExitsBecomeFactsWhateverTheDriverSays(t *testing.T) {
	for _, c := range []struct {
		exit *sdk.Exit
		way  string
	}{
		{&sdk.Exit{Code: -1, Signal: "SIGKILL", OOM: true, Message: "evicted"}, "ran out of memory"},
		{&sdk.Exit{Code: 137, Message: "perhaps because it used more memory than its limit"}, "ran out of memory"},
		{&sdk.Exit{Code: 1, Message: "lasted 27 ms"}, "exited with status 1"},
		{&sdk.Exit{Code: -1, Signal: "SIGSEGV", Message: "lasted 27 ms"}, "ended by SIGSEGV"},
		{nil, "exited; the driver does not know how"},
	} {
		f := exitFailure(c.exit)
		if f.Way() != c.way || f.IsOutOfMemory() != (c.way == "ran out of memory") {
			t.Errorf("%+v gives %+v, which is %q", c.exit, f, f.Way())
		}
	}
}
