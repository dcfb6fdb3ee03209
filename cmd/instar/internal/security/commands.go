// Package security has the commands for policies, SBOMs, vulnerabilities, patches, drift, secrets and the certificates
// of hosts.
package security

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// commands gives the commands of this package their input and output.
type commands struct{ *ui.UI }

// Commands returns the commands of this package.
func Commands(streams *ui.UI) []*cli.Command {
	u := commands{streams}
	return []*cli.Command{
		u.certificateCommand(), u.policyCommand(), u.sbomCommand(), u.advisoriesCommand(), u.vulnerabilitiesCommand(),
		u.patchCommand(), u.driftCommand(), u.secretCommand(),
	}
}
