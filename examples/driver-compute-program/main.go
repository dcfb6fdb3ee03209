// Command instar-compute-program is a compute driver for instar. Each instance is a local program. Its parent is a
// supervisor, which keeps running when the driver stops.
//
//	driver.go      Describe, Configure, Probe, Watch
//	artifact.go    Resolve, Fetch, Prune
//	instance.go    Create, Destroy, Inspect, List
//	supervisor.go  the process between the driver and the program
//	store.go       the files on disk
package main

import (
	"fmt"
	"os"

	"github.com/instarhq/instar/sdk/serve"
)

// version is set by the release build.
var version = "0.1.0"

func main() {
	if len(os.Args) == 3 && os.Args[1] == superviseCommand {
		if err := supervise(os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, "supervisor:", err)
			os.Exit(1)
		}
		return
	}
	serve.Run(&driver{})
}
