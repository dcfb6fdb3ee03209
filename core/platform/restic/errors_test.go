package restic

import (
	"errors"
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestFailedFetchHasOneCauseAndAHint(t *testing.T) {
	var said messages
	for i := range 20 {
		said.add(fmt.Appendf(nil, "ignoring error for /rows/%d: write /fetched/rows/%[1]d: no space left on device", i))
	}

	err, _ := core.AsError((&Repository{}).explain("restore", &said, errors.New("exit status 1")))
	if err.Message != "restic restore: no space left on device" || err.Hint == "" {
		t.Errorf("%s (%s)", err.Message, err.Hint)
	}
}
