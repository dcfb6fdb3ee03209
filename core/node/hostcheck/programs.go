package hostcheck

import (
	"context"
	"errors"
	"io/fs"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/sdk/kit/english"
)

// checkRsync only warns about a missing rsync, because the cluster knows that and plans no transfer.
func (c *checker) checkRsync(ctx context.Context) {
	const effect = "volumes cannot move or have copies"
	if err := transfer.Check(); err != nil {
		c.add(Warning, c.install("rsync", "rsync"), "%s: %v", effect, err)
		return
	}

	err := transfer.Try(ctx)
	if _, isAboutFiles := errors.AsType[*fs.PathError](err); isAboutFiles {
		c.unchecked("a transfer of temporary files", err)
	} else if err != nil {
		c.add(Problem, "", "%s, because a small transfer fails; install another version of rsync: %v", effect, err)
	}
	c.otherwiseOK("a small transfer works")
}

func (c *checker) checkRestic(ctx context.Context) {
	program := restic.Installed(ctx)
	unfit, _ := core.AsError(program.Check(""))
	switch missing := program.MissingStores(); {
	case program.Version == restic.NotInstalled:
		c.add(Warning, c.install("restic", "restic"), "backups cannot save this node: %v", unfit)
	case unfit != nil:
		c.add(Warning, "", "%v; %s", unfit, unfit.Hint)
	case program.Version == "":
		c.add(Unchecked, "restic version", "restic does not print its version")
	case len(missing) > 0: // only the cluster knows the address of its repository
		c.add(OK, "", "version %s, built without %s; for such a store, install the program from https://restic.net",
			program.Version, english.And(missing))
	default:
		c.add(OK, "", "version %s", program.Version)
	}
}
