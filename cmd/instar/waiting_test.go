package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// doneAtOnce are the commands after which the next step of an operator works at once.
var doneAtOnce = []string{
	"advisories import", "advisories remove", "checkpoint create", "cluster leave", "patch cancel", "plan",
	"policy apply", "policy delete", "policy eval", "policy except", "policy revoke", "rollout pause", "run",
	"exec", "port-forward", "volume accept", "volume accept-loss",
	"sbom import", "scale pause", "scale resume", "secret recovery-key", "secret remove", "secret rotate-key",
	"source delete", "source pause", "task pause", "task resume", "token create", "token revoke", "volume remove",
	"volume rename", "volume snapshot remove", "vulnerabilities accept", "vulnerabilities deadlines",
	"vulnerabilities not-affected", "vulnerabilities reopen",
	"backup cancel", "backup init", "backup resume", "backup schedule", "target accept", "target give-up",
}

// I13: a command that changes something is done when it returns, or it can wait. A new one uses follow.Work.
func TestCommandsThatStartWorkCanWait(t *testing.T) {
	var visit func(path string, commands []*cli.Command)
	visit = func(path string, commands []*cli.Command) {
		for _, command := range commands {
			has := func(name string) bool {
				return slices.ContainsFunc(command.VisibleFlags(),
					func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
			}
			name := path + command.Name
			canWait := has("wait") || has("detach") || has("timeout")
			if has("reason") && canWait == slices.Contains(doneAtOnce, name) {
				t.Errorf("%q must either wait for its work, or be in the list doneAtOnce", name)
			}
			visit(name+" ", command.Subcommands)
		}
	}
	visit("", newApp(ui.New(strings.NewReader(""), io.Discard, io.Discard)).Commands)
}
