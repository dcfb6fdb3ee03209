package apitest

import (
	"context"

	"github.com/instarhq/instar/core"
)

// Exec implements deployapi.Output.
func (logSource) Exec(context.Context, *core.TaskRun, <-chan core.ExecInput, func(core.ExecOutput) error) error {
	return core.Errorf(core.CodeUnsupported, "this node runs no instances")
}
