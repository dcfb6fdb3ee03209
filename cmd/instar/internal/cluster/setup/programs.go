package setup

import (
	"context"
	_ "embed" // for the script
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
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

func (s *session) installPrograms(ctx context.Context, m *machine) error {
	return s.whenUnlocked(ctx, m, func() (string, error) {
		defer s.Waiting("the installation on " + m.name)()
		return s.shell.Run(ctx, m.destination, remote.Script{Title: "install programs", Text: programsScript, Args: m.lacks})
	})
}
