package docker

import (
	"context"
	"io"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

// attachPipes connects to the program of an instance with pipes, until it has ended.
func (t *target) attachPipes(
	ctx context.Context, id string, in <-chan sdk.TerminalInput, stdout, stderr io.Writer,
) error {
	c, err := t.find(ctx, id)
	if err != nil {
		return err
	}
	if c.Config.Tty {
		return sdk.Conflict("instance %s has a terminal, and no pipes", id)
	}
	link := t.sessions.take(id)
	if link == nil {
		return sdk.Conflict("instance %s has no pipes, or they are already in use", id)
	}
	defer link.Close()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go t.feedExec(ctx, &execution{HijackedResponse: link.HijackedResponse}, in)

	output := readAhead(ctx, link.Reader, func() bool {
		asking, stop := context.WithTimeout(ctx, askEvery) // an engine does not answer while it ends a container
		defer stop()
		now, err := t.find(asking, id)
		return err == nil && now.State.Running
	})
	err = t.copyOutput(output, false, stdout, stderr)
	if err != nil {
		t.killPiped(c.ID)
	}
	return err
}

// killPiped kills the program of a session. That must happen before its connection is closed: the program would take
// the end of its input for the end of a dump, and commit half of it.
func (t *target) killPiped(container string) {
	ctx := context.WithoutCancel(t.Calls.Context())
	err := t.engine.call(ctx, changeTimeout, "end a session", func(ctx context.Context, api *client.Client) error {
		_, err := api.ContainerStop(ctx, container, client.ContainerStopOptions{Timeout: new(0), Signal: "SIGKILL"})
		return err
	})
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		t.logger.Warn("cannot end a program after its session", "container", container, "error", err)
	}
}
