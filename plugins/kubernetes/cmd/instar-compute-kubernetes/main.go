// Command instar-compute-kubernetes is the compute driver for Kubernetes.
package main

import (
	"github.com/instarhq/instar/plugins/kubernetes/compute"
	"github.com/instarhq/instar/sdk/serve"
)

func main() { serve.Run(compute.New()) }
