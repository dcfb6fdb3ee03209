package nodeconfig

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core/spec"
)

// Drills is a drills block. A zero field means the default.
type Drills struct {
	Dir     string
	Memory  int64 // bytes
	CPU     int64 // thousandths of a core
	Timeout time.Duration
}

// ParseDrills reads the attributes of a drills block, which `instard drill` has as flags.
func ParseDrills(dir, memory string, cores float64, timeout string) (d Drills, err error) {
	d.Dir, d.CPU = dir, int64(cores*1000)
	if dir != "" && !filepath.IsAbs(dir) {
		return d, fmt.Errorf("dir must be an absolute path, not %q", dir)
	}
	if cores != 0 && (d.CPU < 100 || d.CPU > 1e7) {
		return d, fmt.Errorf("cpu is a number of cores from 0.1 on, not %v", cores)
	}

	if memory != "" {
		d.Memory, err = spec.ParseBytes(memory)
		if err != nil || d.Memory < 256<<20 {
			return d, fmt.Errorf(`memory is a size from "256MiB" on, not %q`, memory)
		}
	}
	if timeout != "" {
		d.Timeout, err = spec.ParseDuration(timeout)
		if err != nil || d.Timeout <= 0 {
			return d, fmt.Errorf(`timeout is a duration (example: "4h"), not %q`, timeout)
		}
	}
	return d, nil
}

func (c *Config) decodeDrills(block *drillsBlock) hcl.Diagnostics {
	if block == nil {
		return nil
	}
	var err error
	c.Drills, err = ParseDrills(block.Dir, block.Memory, block.CPU, block.Timeout)
	if err != nil {
		return hcl.Diagnostics{problem(block.Range, "Invalid drills block", err.Error()+".")}
	}
	return nil
}
