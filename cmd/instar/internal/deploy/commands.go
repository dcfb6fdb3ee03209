// Package deploy declares services and changes them: apply, rollouts, rollbacks, environments, sources, scaling and
// volumes.
package deploy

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
		u.initCommand(), u.applyCommand(), u.planCommand(), u.validateCommand(), u.statusCommand(), u.waitCommand(),
		u.rollbackCommand(), u.serviceCommand(), u.scaleCommand(), u.revisionCommand(), u.rolloutCommand(),
		u.instanceCommand(), u.routeCommand(), u.volumeCommand(), u.environmentCommand(),
		u.addressCommand(), u.sourceCommand(), u.importCommand(), u.exportCommand(), u.fmtCommand(), u.moduleCommand(),
	}
}
