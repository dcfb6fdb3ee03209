// Command instar-traffic-keepalived is the traffic driver "keepalived" of instar, which holds the floating addresses of
// a cluster; instard starts it.
package main

import (
	"github.com/instarhq/instar/plugins/traffic/keepalived"
	"github.com/instarhq/instar/sdk/serve"
)

func main() { serve.Run(keepalived.New()) }
