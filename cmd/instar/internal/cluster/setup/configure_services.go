package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/internal/trial"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// A service that a node could start before a change must be able to start after it. The machine checks that with the
// new file, as far as it can without a backend. During the trial, the node asks all its drivers.

// strandedScript prints the services that the configuration on standard input would refuse. An earlier instard
// lacks the flag, and refuses it before it would print its help.
const strandedScript = `dir=$(mktemp -d /run/instar-validate-XXXXXXXX); trap 'rm -rf "$dir"' EXIT; trap '' HUP PIPE
cd /; cat >"$dir/instard.hcl"
if instard try -stranded -h >/dev/null 2>&1; then instard try -stranded "$dir/instard.hcl"; else echo null; fi`

// checkStranded refuses settings with which a node could not start a service again.
func (r *configurer) checkStranded(ctx context.Context, n *nodeChange) (refusals error) {
	if !n.hasState() || r.c.Bool("force") {
		return nil
	}

	out, err := r.shell.Run(ctx, n.destination, remote.Script{
		Title: "check the settings against the services", Text: strandedScript, Input: bytes.NewReader(n.wantedText),
	})
	if err != nil {
		return fmt.Errorf("it is unknown whether the services could start again; -force goes on without that: %s",
			r.mask.Scrub(err.Error(), slices.Concat(n.Current, n.wanted)))
	}
	var problems []trial.Problem
	if err := json.Unmarshal([]byte(out), &problems); err != nil {
		return fmt.Errorf("read the result of the check of the services: %w", err)
	}

	for _, problem := range problems {
		refusals = errors.Join(refusals, r.refuseStranded(n, problem))
	}
	return refusals
}

// refuseStranded names the line that strands a service.
func (r *configurer) refuseStranded(n *nodeChange, problem trial.Problem) error {
	message := r.mask.Scrub(withoutAdvice(problem.Message), slices.Concat(n.Current, n.wanted)) +
		"; first change or delete the service, or add -force"

	c, isKnown := settings.BlameIn(n.changes, problem.Setting, problem.Message)
	if !isKnown { // the file was edited by hand, and instard not restarted
		return errors.New(message)
	}
	return r.refuse(n, c, "%s: %s", c.Setting().Path(), message)
}

// withoutAdvice removes the advice to allow something, which is what this command is about to take back.
func withoutAdvice(refusal string) string {
	before, _, hasAdvice := strings.Cut(refusal, setting.Advice)
	if at := strings.LastIndex(before, ";"); hasAdvice && at >= 0 {
		return before[:at]
	}
	return refusal
}

// listStranded returns the problems of the services that a node could not start again.
func (r *configurer) listStranded(ctx context.Context, n *nodeChange) ([]core.Risk, error) {
	status, err := ask[core.Status](ctx, r.session, n.machine, "status")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(status.Risks, func(risk core.Risk) bool {
		return risk.Code != core.ProblemIrreplaceable || risk.Node != n.Name
	}), nil
}

// checkStillStartable returns an error if a node refuses a service with its new settings, and did not before.
func (r *configurer) checkStillStartable(ctx context.Context, n *nodeChange) error {
	if n.reverts || !n.before.wasReady || r.c.Bool("force") {
		return nil
	}

	now, err := r.listStranded(ctx, n)
	for _, risk := range now {
		if !slices.ContainsFunc(n.before.stranded, func(old core.Risk) bool { return old.Service == risk.Service }) {
			return fmt.Errorf("%s; first change or delete the service, or add -force", withoutAdvice(risk.Message))
		}
	}
	return err
}
