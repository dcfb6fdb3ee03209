package nodesettings

import (
	"strings"

	"github.com/instarhq/instar/sdk/kit/setting"
)

// DNSHint says how the voters can answer the DNS challenge for a host.
func DNSHint(host string) string {
	zones := setting.Value([]string{strings.TrimPrefix(host, "*.")})
	return setting.Hint("acme {", `  dns "command" {`, "    zones = "+zones, `    command = ["/PATH/OF/PROGRAM"]`,
		"  }", "}")
}

// CommandHint says how a block gets its command.
func CommandHint(block string) string {
	return setting.InBlock(block, "command", []string{"/PATH/OF/PROGRAM"})
}
