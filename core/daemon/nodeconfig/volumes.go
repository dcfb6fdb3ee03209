package nodeconfig

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

var (
	engineVolume   = regexp.MustCompile(`^engine:[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)
	servicePattern = regexp.MustCompile(`^([a-z0-9-]+\*?|\*)$`)
)

// decodeReserved reads the sources of volumes that only some services may use.
func (c *Config) decodeReserved(r *root) (diags hcl.Diagnostics) {
	if r.Volumes == nil || len(r.Volumes.Sources) == 0 {
		return nil
	}
	c.ReservedVolumes = map[string][]string{}
	for _, block := range r.Volumes.Sources {
		wrong := func(format string, args ...any) {
			diags = append(diags, problem(block.Range, "Invalid source of volumes", fmt.Sprintf(format, args...)))
		}
		source := filepath.Clean(block.Source)
		if !filepath.IsAbs(source) && !engineVolume.MatchString(source) {
			wrong("%q is neither a full path, such as /srv/shop, nor one volume of the engine, such as engine:pgdata.",
				block.Source)
		}
		if _, twice := c.ReservedVolumes[source]; twice {
			wrong("%q has two blocks: list all its services in one.", block.Source)
		}
		for _, name := range block.Services {
			if !servicePattern.MatchString(name) {
				wrong("%q is not the name of a service, or the beginning of one with * at its end.", name)
			}
		}
		c.ReservedVolumes[source] = block.Services
	}
	return diags
}

// minBandwidth keeps a number without a unit from stopping all copies.
const minBandwidth = 64 << 10

// minVerifyEvery bounds the records of the log: each comparison has some.
const minVerifyEvery = 10 * time.Second

// decodeCopies reads the settings for the copies of volumes.
func (c *Config) decodeCopies(block *volumesBlock) (diags hcl.Diagnostics) {
	if block == nil {
		return nil
	}

	rate := func(name, text string) int64 {
		if text == "" {
			return 0
		}
		bytes, err := spec.ParseBytes(strings.TrimSuffix(text, "/s"))
		if err != nil || bytes < minBandwidth {
			diags = append(diags, problem(block.Range, "Invalid "+name, fmt.Sprintf(
				`%s is the bytes in a second, at least "64KiB" (example: "20MiB"), not %q.`, name, text)))
		}
		return bytes
	}
	c.VolumeBandwidth = rate("bandwidth", block.Bandwidth)
	c.VerifyRate = cmp.Or(rate("verify_rate", block.VerifyRate), core.DefaultVerifyRate)

	every, err := spec.ParseDuration(cmp.Or(block.VerifyEvery, core.DefaultVerifyEvery.String()))
	if err != nil || every < minVerifyEvery {
		diags = append(diags, problem(block.Range, "Invalid duration", fmt.Sprintf(
			`verify_every is a duration of at least %s (example: "24h"), not %q.`, minVerifyEvery, block.VerifyEvery)))
	}
	c.VerifyEvery = every
	return diags
}
