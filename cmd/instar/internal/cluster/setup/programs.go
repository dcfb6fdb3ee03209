package setup

import (
	"context"
	_ "embed" // for the script
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
)

//go:embed programs.sh
var programsScript string

// programUses says what does not work without a package that factsScript misses.
var programUses = map[string]string{
	"rsync":       "moves and copies of volumes",
	"restic":      "backups",
	"keepalived":  "floating addresses",
	"nftables":    "the names of services",
	"btrfs-progs": "fast copies of volumes on btrfs",
}

// printLacks names the packages that a machine will still lack after its steps.
func (s *session) printLacks(n *nodePlan) {
	if len(n.Lacks) == 0 || slices.Contains(n.Steps, stepPrograms) {
		return
	}

	for _, name := range n.Lacks {
		s.Say("  %s lacks %s, for %s\n", s.Style.Warn("!"), name, programUses[name])
	}
	s.Say("    -install-programs installs what it lacks\n")
}

// installPrograms installs what the sources of a machine have. A cluster works without the rest, so the command goes
// on, and fails at its end.
func (s *session) installPrograms(ctx context.Context, m *machine) error {
	return s.whenUnlocked(ctx, m, func() (string, error) {
		defer s.Waiting("the installation on " + m.name)()
		script := remote.Script{Title: "install programs", Text: programsScript, Args: m.lacks}
		out, err := s.shell.Run(ctx, m.destination, script)
		s.unfinished = errors.Join(s.unfinished, explainLacks(m, out))
		return out, err
	})
}

// explainLacks returns what a machine still lacks after programsScript, with the remedies.
func explainLacks(m *machine, out string) (lacks error) {
	for line := range strings.Lines(out) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "missing":
			remedy := "mend its package sources"
			if words[1] == "restic" && m.format == "rpm" {
				remedy = "enable EPEL there, or install the program from https://restic.net as /usr/local/bin/restic"
			}
			lacks = errors.Join(lacks, fmt.Errorf("%s still lacks %s, for %s (%s); %s, and repeat the command",
				m.name, words[1], programUses[words[1]], strings.Join(words[2:], " "), remedy))
		case words[0] == "restic":
			if unfit, ok := core.AsError(restic.Program{Version: words[1]}.Check("")); ok {
				lacks = errors.Join(lacks, fmt.Errorf("%s: %s; %s", m.name, unfit.Message, unfit.Hint))
			}
		}
	}
	return lacks
}
