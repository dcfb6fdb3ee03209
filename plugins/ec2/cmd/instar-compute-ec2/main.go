// Command instar-compute-ec2 is the compute driver for Amazon EC2.
package main

import (
	"github.com/instarhq/instar/plugins/ec2"
	"github.com/instarhq/instar/sdk/serve"
)

func main() { serve.Run(ec2.New()) }
