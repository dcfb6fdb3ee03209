// Command instar-traffic-kubernetes is the traffic driver for Kubernetes.
package main

import (
	"github.com/instarhq/instar/plugins/kubernetes/traffic"
	"github.com/instarhq/instar/sdk/serve"
)

func main() { serve.Run(traffic.New()) }
