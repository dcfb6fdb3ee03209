// Package task runs the tasks of services, and commands in their environment.
package task

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// commands gives the commands of this package their input and output.
type commands struct{ *ui.UI }

// Commands returns the commands of this package.
func Commands(streams *ui.UI) []*cli.Command {
	u := commands{streams}
	return []*cli.Command{u.taskCommand(), u.runCommand(), u.execCommand(), u.forwardCommand()}
}
