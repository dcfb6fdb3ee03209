package compute

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// agentSeconds is the time limit for an answer of qemu-guest-agent.
const agentSeconds = 10

// healthScript runs a command with the environment of the instance. Its first argument is a time limit, because the
// agent cannot end a program.
const healthScript = `set -a; [ ! -e /run/instar/env ] || . /run/instar/env; cd /; exec timeout -s KILL "$@" 2>&1`

// agentRequest is a request guest-exec or guest-exec-status for qemu-guest-agent.
type agentRequest struct {
	Execute   string         `json:"execute"`
	Arguments agentArguments `json:"arguments"`
}

type agentArguments struct {
	Path    string   `json:"path,omitempty"`
	Args    []string `json:"arg,omitempty"`
	Capture bool     `json:"capture-output,omitempty"`
	PID     int      `json:"pid,omitempty"`
}

// guestProgram is the agent's answer to both.
type guestProgram struct {
	PID    int    `json:"pid"`
	Exited bool   `json:"exited"`
	Code   int    `json:"exitcode"`
	Signal int    `json:"signal"`
	Output []byte `json:"out-data"`
}

// RunHealthCommand implements sdk.HealthCommander. A guest whose agent does not answer is unhealthy.
func (t *target) RunHealthCommand(
	ctx context.Context, spec sdk.InstanceSpec, timeout time.Duration,
) (result sdk.HealthResult, err error) {
	m, err := t.require(ctx, spec.ID)
	switch {
	case err != nil:
		return result, err
	case m.hasExited():
		return result, sdk.NotFound("instance %s has exited", spec.ID)
	case len(spec.Command) == 0:
		return sdk.HealthResult{Failure: "needs a command: a virtual machine does not use HEALTHCHECK"}, nil
	}

	args := []string{"-c", healthScript, "health", strconv.Itoa(int(timeout.Seconds()) + 1)}
	for _, text := range spec.Command {
		word, err := sdk.Expand(text, m.record.Ports, spec.ID)
		if err != nil {
			return result, sdk.InvalidConfig("command", "%w", err)
		}
		args = append(args, word)
	}

	err = t.call(ctx, timeout+readTimeout, func(api *libvirt.Libvirt) error {
		program, err := runInGuest(ctx, api, m.domain, args, timeout)
		if isAnswer(err) {
			result.Failure = "needs qemu-guest-agent in the guest: " + err.Error()
			return nil
		}
		result = program.result(timeout)
		return err
	})
	return result, err
}

// runInGuest starts a shell, and waits until it ends or the time is over.
func runInGuest(
	ctx context.Context, api *libvirt.Libvirt, domain libvirt.Domain, args []string, timeout time.Duration,
) (guestProgram, error) {
	deadline := time.Now().Add(timeout)
	started, err := askAgent(api, domain, "guest-exec", agentArguments{Path: "/bin/sh", Args: args, Capture: true})
	if err != nil {
		return started, err
	}

	for {
		program, err := askAgent(api, domain, "guest-exec-status", agentArguments{PID: started.PID})
		if err != nil || program.Exited || time.Now().After(deadline) {
			return program, err
		}
		if err := retry.Pause(ctx, stateEvery); err != nil {
			return program, err
		}
	}
}

func askAgent(api *libvirt.Libvirt, domain libvirt.Domain, command string, with agentArguments) (guestProgram, error) {
	request, _ := json.Marshal(agentRequest{command, with}) // it cannot fail for this type
	text, err := api.QEMUDomainAgentCommand(domain, string(request), agentSeconds, 0)
	if err != nil || len(text) == 0 {
		return guestProgram{}, err
	}

	var answer struct {
		Return guestProgram `json:"return"`
	}
	err = json.Unmarshal([]byte(text[0]), &answer)
	return answer.Return, err
}

func (p guestProgram) result(timeout time.Duration) sdk.HealthResult {
	result := sdk.HealthResult{Output: string(p.Output[:min(len(p.Output), sdk.MaxHealthOutput)])}
	switch {
	case !p.Exited:
		result.Failure = fmt.Sprintf("has not ended within %s", timeout)
	case p.Signal != 0:
		result.Failure = fmt.Sprintf("was ended by signal %d", p.Signal)
	case p.Code != 0:
		result.Failure = fmt.Sprintf("exited with status %d", p.Code)
	}
	return result
}
