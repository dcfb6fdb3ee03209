package nodeconfig

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/output/forward"
	"github.com/instarhq/instar/core/spec"
)

// decodeOutput reads what happens to the output of instances.
func (c *Config) decodeOutput(block *outputBlock) (diags hcl.Diagnostics) {
	c.OutputLimits = archive.Limits{Size: archive.DefaultSize, Age: archive.DefaultAge}
	if block == nil {
		return nil
	}
	wrong := func(format string, args ...any) {
		diags = append(diags, problem(block.Range, "Invalid output block", fmt.Sprintf(format, args...)))
	}
	c.OutputLimits.Disabled = block.MaxSize == "0"
	if block.MaxSize != "" && !c.OutputLimits.Disabled {
		size, err := spec.ParseBytes(block.MaxSize)
		if err != nil || size < 1<<20 {
			wrong(`max_size must be "0" or at least "1MiB" (example: "5GiB"), not %q.`, block.MaxSize)
		}
		c.OutputLimits.Size = size
	}
	if block.MaxAge != "" {
		age, err := spec.ParseDuration(block.MaxAge)
		if err != nil || age < time.Hour {
			wrong(`max_age must be at least "1h" (example: "30d"), not %q.`, block.MaxAge)
		}
		c.OutputLimits.Age = age
	}
	if block.Forward != "" {
		receiver, err := forward.ParseReceiver(block.Forward)
		if err != nil {
			wrong("forward: %v.", err)
			return diags
		}
		receiver.Root, c.OutputReceiver = block.Root, receiver
	}
	if block.Root != "" && (c.OutputReceiver == nil || !c.OutputReceiver.HasTLS() || !filepath.IsAbs(block.Root)) {
		wrong(`root must be a full path, and needs forward = "tls://HOST:PORT".`)
	}
	return diags
}
