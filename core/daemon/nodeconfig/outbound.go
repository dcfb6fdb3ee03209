package nodeconfig

import (
	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core/platform/outbound"
)

func (c *Config) decodeOutbound(block *outboundBlock) hcl.Diagnostics {
	if block == nil {
		return nil
	}

	c.Outbound = outbound.Settings(*block)
	if err := c.Outbound.Check(); err != nil {
		// With a place, the error would print the line, which may have the proxy's password.
		return hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Invalid outbound block", Detail: err.Error() + "."}}
	}
	return nil
}
