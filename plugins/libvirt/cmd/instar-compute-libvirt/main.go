// Command instar-compute-libvirt is the compute driver whose instances are virtual machines.
package main

import (
	"github.com/instarhq/instar/plugins/libvirt/compute"
	"github.com/instarhq/instar/sdk/serve"
)

func main() { serve.Run(compute.New()) }
