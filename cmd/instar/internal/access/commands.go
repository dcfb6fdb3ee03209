// Package access has the commands with which users reach a cluster: logins, contexts, tokens and the console.
package access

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
		u.consoleCommand(), u.loginCommand(), u.contextCommand(), u.whoamiCommand(), u.tokenCommand(),
	}
}
