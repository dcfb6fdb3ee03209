package node

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

// CheckDriversRun returns an error unless each driver of the node runs the program that is in the folder bin.
func (n *Node) CheckDriversRun(bin string) error {
	records, _ := filepath.Glob(filepath.Join(n.DataDir(), "drivers/targets/*/process.json")) // the pattern is valid
	if len(records) < 2 {
		return fmt.Errorf("%d drivers run, want those of both targets at least", len(records))
	}

	for _, record := range records {
		var process struct {
			Current struct {
				PID int `json:"pid"`
			} `json:"current"`
		}
		if err := durable.ReadJSON(record, &process); err != nil {
			return err
		}

		target := filepath.Base(filepath.Dir(record))
		runs, err := os.ReadFile(fmt.Sprintf("/proc/%d/exe", process.Current.PID))
		if err != nil {
			return fmt.Errorf("the process of %s has ended: %w", target, err)
		}
		names := strings.SplitN(target, "_", 3) // kind, driver and target
		installed, err := os.ReadFile(filepath.Join(bin, "instar-"+names[0]+"-"+names[1]))
		if err != nil {
			return err
		}
		if !bytes.Equal(runs, installed) { // a driver that has not changed is not replaced
			return fmt.Errorf("%s still runs its old binary, as process %d", target, process.Current.PID)
		}
	}
	return nil
}
