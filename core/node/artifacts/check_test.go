package artifacts

import (
	"context"
	"errors"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/need"
)

func TestInterruptedCheckDoesNotRefuseNames(t *testing.T) {
	need.Root(t)
	need.Program(t, "nft")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	err := new(Exchange).checkNames(ctx, &core.Spec{Names: map[string]string{"db": "db"}})
	if !errors.Is(err, context.Canceled) || core.CodeOf(err) == core.CodeInvalid {
		t.Errorf("%v (%s), want the interruption and no refusal", err, core.CodeOf(err))
	}
}
