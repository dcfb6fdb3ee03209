package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// healthCommand runs the health commands of one instance through its driver.
type healthCommand struct {
	worker *worker

	mu       sync.Mutex
	spec     *sdk.InstanceSpec // read once, so that probes need no other node
	failures map[string]error  // by command, while it fails
}

func (w *worker) newHealthCommand() func(context.Context, core.HealthCheck) error {
	return (&healthCommand{worker: w}).probe
}

func (h *healthCommand) probe(ctx context.Context, check core.HealthCheck) error {
	spec, result, err := h.run(ctx, check)
	name := "the check of the image"
	if len(check.Command) > 0 {
		name = "the command " + check.Command[0]
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", name, health.ErrUnknown, err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	key, text := strings.Join(check.Command, " "), name+" "+result.Failure
	if result.Failure == "" {
		delete(h.failures, key)
		return nil
	}
	// The first output stays, because output often has a time in it, and each new text would be a record.
	if last := h.failures[key]; last == nil || core.WithoutExcerpts(last.Error()) != text {
		h.failures[key] = errors.New(text + excerptOf(spec.Secrets, result.Output))
	}
	return h.failures[key]
}

// excerptOf returns the output of a command for a record, without the secrets of its instance.
func excerptOf(secrets map[string][]byte, output string) string {
	output = withoutPieces(newPieceScrubber(secrets), replaceSecrets(secrets).Replace(output))
	return core.Excerpt(shortened(strings.TrimSpace(output)))
}

func (h *healthCommand) run(
	ctx context.Context, check core.HealthCheck,
) (spec sdk.InstanceSpec, result sdk.HealthResult, err error) {
	spec, err = h.readSpec(ctx)
	if err != nil {
		return spec, result, err
	}
	driver, err := h.worker.target.driver()
	if err != nil {
		return spec, result, err
	}
	commander, ok := driver.(sdk.HealthCommander)
	if !ok {
		return spec, result, sdk.Unsupported("the driver does not run health commands")
	}
	spec.Command = check.Command
	if err := h.worker.addNodeAddress(&spec); err != nil {
		return spec, result, err
	}
	result, err = commander.RunHealthCommand(ctx, spec, check.Timeout.Std())
	return spec, result, err
}

// readSpec returns the id of the instance, and the environment and the secrets with which it was created.
func (h *healthCommand) readSpec(ctx context.Context) (sdk.InstanceSpec, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.spec != nil {
		return *h.spec, nil
	}
	w, inst := h.worker, h.worker.instance()
	revision, _ := state.Revisions.Get(w.agent.view(), core.RevisionID(inst.Service, inst.Revision))
	spec := sdk.InstanceSpec{ID: w.id, Env: revision.Spec.Env, Mounts: make([]sdk.Mount, len(revision.Spec.Mounts))}
	if err := errors.Join(w.addAddresses(ctx, &spec), w.addSecrets(ctx, &spec)); err != nil {
		return spec, err
	}
	spec.Mounts = nil // the instance has its files
	h.spec, h.failures = &spec, map[string]error{}
	return spec, nil
}
