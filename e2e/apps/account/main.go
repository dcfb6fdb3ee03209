// Command account is a compute driver for tests. Its target is shared by all nodes, like a cloud account. The backend
// is a folder: an instance is a process with a record in the folder, and the driver of any node can see and stop it.
// Every Create and Destroy adds a line to a journal, which shows tests what each node has done.
//
//	driver.go    Describe, Configure, Probe, and unsupported calls
//	create.go    Create, and how a test delays it
//	instance.go  Destroy, Inspect, List, Watch
//	backend.go   the folder
//	process.go   the process of an instance
package main

import "github.com/instarhq/instar/sdk/serve"

func main() { serve.Run(&driver{}) }
