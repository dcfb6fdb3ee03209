package server

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
)

// A handler that runs a program, such as restic, returns the cause of its context.
func TestLostLeadershipIsNoInternalError(t *testing.T) {
	t.Parallel()
	s := &server{}
	s.Logger = hclog.NewNullLogger()

	p, ok := errors.AsType[*Problem](s.problem(t.Context(), errDeposed))
	if !ok || p.Code != core.CodeTimeout || p.Hint != hintRepeat {
		t.Errorf("the answer is %+v", p)
	}
}
