package apitest

import (
	"context"
	"io"

	"github.com/instarhq/instar/core"
)

// Exec implements deployapi.Output.
func (logSource) Exec(context.Context, *core.TaskRun, <-chan core.ExecInput, func(core.ExecOutput) error) error {
	return core.Errorf(core.CodeUnsupported, "this node runs no instances")
}

// HoldForward implements deployapi.Output.
func (logSource) HoldForward(context.Context, *core.TaskRun, func() error) error {
	return core.Errorf(core.CodeUnsupported, "this node forwards no ports")
}

// ConnectForward implements deployapi.Output.
func (logSource) ConnectForward(context.Context, *core.TaskRun, func() (io.ReadWriteCloser, error)) error {
	return core.Errorf(core.CodeUnsupported, "this node forwards no ports")
}
