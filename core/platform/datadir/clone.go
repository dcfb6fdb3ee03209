package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// cloneFile exists since this directory has met another machine that runs as the same node. Without it, a clone would
// take the place of that machine during its next reboot. Only an operator deletes it.
const cloneFile = "refused-clone"

// ErrClone is in the error of a data directory that must not start, because another machine is its node.
var ErrClone = errors.New("this data directory is a copy of its own")

// RefuseClone records that a node runs at another address. It returns an error with ErrClone.
func (d *Dir) RefuseClone(node, address string) error {
	refusal := d.cloneError(fmt.Sprintf("node %q is already running at %s", node, address))
	return errors.Join(refusal, durable.WriteFile(d.File(cloneFile), []byte(address+"\n"), 0o600))
}

// CheckNoClone returns an error with ErrClone after RefuseClone.
func (d *Dir) CheckNoClone(node string) error {
	address, err := os.ReadFile(d.File(cloneFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return d.cloneError(fmt.Sprintf("node %q was found running at %s", node, strings.TrimSpace(string(address))))
}

func (d *Dir) cloneError(finding string) error {
	return core.Errorf(core.CodeConflict, "%s: %w", finding, ErrClone).
		WithHint("to add this machine, give it another name and %s, and join. To move the node "+
			"here, stop instard there for good, run `sudo rm %q`, and start instard here", aside.NewDataDir, d.File(cloneFile))
}
