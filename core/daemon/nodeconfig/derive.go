package nodeconfig

import (
	"fmt"
	"path/filepath"
	"regexp"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Derive is a derive block.
type Derive struct {
	Args    []string // empty: the driver's own command
	Env     map[string]string
	Timeout time.Duration // 0: the default
}

var variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

func (c *Config) decodeDerive(blocks []deriveBlock) (diags hcl.Diagnostics) {
	if len(blocks) > 0 {
		c.Derive = map[string]Derive{}
	}
	for _, b := range blocks {
		refuse := func(summary, detail string) {
			diags = append(diags, problem(b.Range, summary, fmt.Sprintf("derive %q: %s.", b.Driver, detail)))
		}

		if _, twice := c.Derive[b.Driver]; twice {
			refuse("Duplicate block", "a driver can have only one such block")
		}
		if len(b.Command) == 0 && b.Driver != core.ImageDriver {
			refuse("Missing command", "only the driver docker has a command of its own")
		}
		if len(b.Command) > 0 && !filepath.IsAbs(b.Command[0]) {
			refuse("Not a command", fmt.Sprintf("%q is not the full path of a program", b.Command[0]))
		}
		for name := range b.Env {
			if !variableName.MatchString(name) {
				refuse("Invalid variable", fmt.Sprintf("%q is not a valid name of a variable", name))
			}
		}

		d := Derive{Args: b.Command, Env: b.Env}
		if b.Timeout != "" {
			var err error
			d.Timeout, err = spec.ParseDuration(b.Timeout)
			if err != nil || d.Timeout <= 0 {
				refuse("Invalid duration", fmt.Sprintf("%q is not a valid timeout (example: 30m)", b.Timeout))
			}
		}
		c.Derive[b.Driver] = d
	}
	return diags
}
