package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.HealthCommander = (*target)(nil)

// healthCommands has the health commands that run, by container and command. The engine cannot end a command. So one
// that hangs is awaited again instead of started again, and the container does not fill up with them.
type healthCommands struct {
	mu   sync.Mutex
	runs map[string]map[string]*healthRun
}

// healthRun is one run of a command.
type healthRun struct {
	started, ended chan struct{} // started is closed after an error, too
	result         sdk.HealthResult
	err            error
}

// join returns the run of a command. isNew: the caller must start it.
func (h *healthCommands) join(container string, command []string) (run *healthRun, isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.runs == nil {
		h.runs = map[string]map[string]*healthRun{}
	}
	if h.runs[container] == nil {
		h.runs[container] = map[string]*healthRun{}
	}
	key := strings.Join(command, "\x00")
	run = h.runs[container][key]
	if run != nil {
		select {
		case <-run.ended:
		default:
			return run, false
		}
	}
	run = &healthRun{started: make(chan struct{}), ended: make(chan struct{})}
	h.runs[container][key] = run
	return run, true
}

func (h *healthCommands) isChecked(container string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.runs[container] != nil
}

func (h *healthCommands) forget(container string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.runs, container)
}

// RunHealthCommand implements sdk.HealthCommander.
func (t *target) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (sdk.HealthResult, error) {
	c, err := t.find(ctx, spec.ID)
	switch {
	case err != nil:
		return sdk.HealthResult{}, err
	case !c.State.Running:
		return sdk.HealthResult{}, sdk.NotFound("instance %s does not run", spec.ID)
	case c.State.Paused:
		return sdk.HealthResult{Failure: "cannot start: the container is paused"}, nil
	}
	command, err := t.healthCommand(ctx, c, spec)
	if sdk.CodeOf(err) == sdk.CodeInvalidConfig {
		return sdk.HealthResult{Failure: "cannot start: " + err.Error()}, nil
	}
	if err != nil {
		return sdk.HealthResult{}, err
	}
	run, isNew := t.checks.join(c.ID, command)
	if isNew {
		t.recordCheck(spec.ID, command)
		t.Calls.Go(func() {
			defer close(run.ended)
			started := sync.OnceFunc(func() { close(run.started) })
			defer started()
			run.result, run.err = t.execute(t.Calls.Context(), c.ID, command, started)
		})
	}
	return t.awaitHealthRun(ctx, run, timeout)
}

// recordCheck saves a health command before it runs, because the next process of the driver reads its events, too.
func (t *target) recordCheck(id string, command []string) {
	sum := commandSum(strings.Join(command, " "))
	if r, err := t.readRecord(id); err != nil || slices.Contains(r.Checks, sum) {
		return
	}
	if err := t.changeRecord(id, func(r *record) { r.Checks = append(r.Checks, sum) }); err != nil {
		t.logger.Warn("cannot record a health command", "instance", id, "error", err)
	}
}

// commandSum identifies a command as the engine's events have it. It may contain a password.
func commandSum(command string) string { return sumOf([]byte(strings.TrimSpace(command))) }

// mayBeCheck reports whether an event may be that of a health command. The end of a command does not name it.
func mayBeCheck(m events.Message, checks []string) bool {
	action, command, _ := strings.Cut(string(m.Action), ":")
	return action == "exec_die" && len(checks) > 0 || slices.Contains(checks, commandSum(command))
}

// awaitHealthRun waits for a command. The time that the engine needs to accept it does not count.
func (t *target) awaitHealthRun(ctx context.Context, run *healthRun, timeout time.Duration) (sdk.HealthResult, error) {
	select {
	case <-run.started:
	case <-ctx.Done():
		return sdk.HealthResult{}, context.Cause(ctx)
	}
	select {
	case <-run.ended:
		return run.result, run.err
	case <-ctx.Done():
		return sdk.HealthResult{}, context.Cause(ctx)
	case <-time.After(timeout):
	}
	if err := t.ping(ctx, readTimeout); err != nil {
		return sdk.HealthResult{}, err // the engine hangs, not the instance
	}
	return sdk.HealthResult{Failure: fmt.Sprintf("did not end within %s", timeout)}, nil
}

// healthCommand returns the declared command, or else the HEALTHCHECK of the image.
func (t *target) healthCommand(ctx context.Context, c found, spec sdk.InstanceSpec) ([]string, error) {
	if len(spec.Command) > 0 {
		return expand("command", spec.Command, portsOf(c.Config.Labels), spec.ID)
	}
	var test []string
	shell := []string{"/bin/sh", "-c"}
	err := t.engine.call(ctx, readTimeout, "read the image of container "+c.Name,
		func(ctx context.Context, api *client.Client) error {
			image, err := api.ImageInspect(ctx, c.Image)
			if err != nil || image.Config == nil || image.Config.Healthcheck == nil {
				return err
			}
			test = image.Config.Healthcheck.Test
			if len(image.Config.Shell) > 0 {
				shell = image.Config.Shell
			}
			return nil
		})
	switch {
	case err != nil:
		return nil, err
	case len(test) > 1 && test[0] == "CMD":
		return test[1:], nil
	case len(test) > 1 && test[0] == "CMD-SHELL":
		return append(shell, test[1:]...), nil
	}
	return nil, sdk.InvalidConfig("", "the image has no HEALTHCHECK; set command in the health block")
}

// execute runs a command in a container until it ends.
func (t *target) execute(
	ctx context.Context, container string, command []string, started func(),
) (sdk.HealthResult, error) {
	var exec client.ExecCreateResult
	var stream client.ExecAttachResult
	err := t.engine.call(ctx, readTimeout, "start a health command",
		func(ctx context.Context, api *client.Client) (err error) {
			exec, err = api.ExecCreate(ctx, container, client.ExecCreateOptions{
				Cmd: command, AttachStdout: true, AttachStderr: true,
			})
			if err == nil {
				stream, err = api.ExecAttach(ctx, exec.ID, client.ExecAttachOptions{})
			}
			return err
		})
	if err != nil {
		return sdk.HealthResult{}, err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()
	started()
	var output sdk.HealthOutput
	_, _ = stdcopy.StdCopy(&output, &output, stream.Reader) // the status decides

	code, err := t.awaitExit(ctx, exec.ID)
	switch {
	case err != nil:
		return sdk.HealthResult{}, err
	case code != 0:
		return sdk.HealthResult{Failure: fmt.Sprintf("exited with status %d", code), Output: output.String()}, nil
	}
	return sdk.HealthResult{Output: output.String()}, nil
}
