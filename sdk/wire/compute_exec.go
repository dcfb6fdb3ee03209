package wire

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// Exec implements sdk.Executor.
func (c *computeClient) Exec(
	ctx context.Context, req sdk.ExecRequest, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) (int, error) {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.container.Exec(call)
	if err != nil {
		return 0, fromStatus(ctx, err)
	}

	err = stream.Send(&driverv1.ExecRequest{
		Id: req.ID, Command: req.Command, User: req.User, Terminal: req.Terminal, Attach: req.Attach,
	})
	if err != nil && !errors.Is(err, io.EOF) { // after io.EOF, Recv returns the cause
		return 0, fromStatus(ctx, err)
	}
	go sendInput(call, stream, in)

	for {
		message, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return 0, errors.New("the driver has not reported the exit status of the command")
		case err != nil:
			return 0, fromStatus(ctx, err)
		case message.GetExited():
			return int(message.GetCode()), nil
		}

		out := stdout
		if message.GetStderr() {
			out = stderr
		}
		if _, err := out.Write(message.GetData()); err != nil {
			return 0, err
		}
	}
}

// sendInput passes the input of a command to the driver. If that fails, Recv returns the cause.
func sendInput(ctx context.Context, stream driverv1.ContainerService_ExecClient, in <-chan sdk.TerminalInput) {
	for {
		select {
		case input, open := <-in:
			err := stream.Send(&driverv1.ExecRequest{
				Data: input.Data, Rows: uint32(input.Rows), Columns: uint32(input.Columns), End: !open,
			})
			if err != nil || !open {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Exec answers driverv1.ContainerService.
func (s *computeServer) Exec(stream driverv1.ContainerService_ExecServer) error {
	ctx := stream.Context()
	executor, ok := s.impl.(sdk.Executor)
	if !ok {
		return toStatus(ctx, sdk.Unsupported("this driver does not run commands in instances"))
	}
	first, err := stream.Recv()
	if err != nil {
		return toStatus(ctx, err)
	}

	in := make(chan sdk.TerminalInput)
	go receiveInput(stream, in)

	code, err := executor.Exec(ctx, sdk.ExecRequest{
		ID: first.GetId(), Command: first.GetCommand(), User: first.GetUser(), Terminal: first.GetTerminal(),
		Attach: first.GetAttach(),
	}, in, execWriter{stream: stream}, execWriter{stream: stream, stderr: true})
	if err != nil {
		return toStatus(ctx, err)
	}
	return stream.Send(&driverv1.ExecResponse{Exited: true, Code: int32(code)})
}

// receiveInput closes in only when the caller says so: a command must not mistake a part of its input for the whole.
func receiveInput(stream driverv1.ContainerService_ExecServer, in chan<- sdk.TerminalInput) {
	for {
		m, err := stream.Recv()
		if err != nil {
			return
		}
		if m.GetEnd() {
			close(in)
			return
		}

		select {
		case in <- sdk.TerminalInput{Data: m.GetData(), Rows: int(m.GetRows()), Columns: int(m.GetColumns())}:
		case <-stream.Context().Done():
			return
		}
	}
}

// execWriter sends one output stream of a command.
type execWriter struct {
	stream driverv1.ContainerService_ExecServer
	stderr bool
}

// Write implements io.Writer.
func (w execWriter) Write(data []byte) (done int, _ error) {
	for part := range slices.Chunk(data, chunk) {
		// gRPC may keep a reference.
		if err := w.stream.Send(&driverv1.ExecResponse{Data: slices.Clone(part), Stderr: w.stderr}); err != nil {
			return done, err
		}
		done += len(part)
	}
	return done, nil
}
