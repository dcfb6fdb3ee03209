package nodeconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

var hexDigest = regexp.MustCompile(`^[0-9a-f]{64}$`)

func isDriverKind(kind string) bool {
	kinds := []core.DriverKind{core.DriverCompute, core.DriverTraffic, core.DriverMetrics}
	return slices.Contains(kinds, core.DriverKind(kind))
}

// decodePins reads the driver blocks.
func (c *Config) decodePins(blocks []driverBlock) (diags hcl.Diagnostics) {
	for _, b := range blocks {
		wrong := func(format string, args ...any) {
			diags = append(diags, problem(b.Range, "Invalid driver block", fmt.Sprintf(format, args...)))
		}
		pin := nodesettings.Pin{
			Kind: core.DriverKind(b.Kind), Name: b.Name, Place: fmt.Sprintf("%s:%d", b.Range.Filename, b.Range.Start.Line),
		}

		if !isDriverKind(b.Kind) {
			wrong("%q is not a kind of driver: write compute, traffic or metrics.", b.Kind)
		}
		if err := core.CheckName("driver", b.Name); err != nil {
			wrong("%v", err)
		}
		if before := nodesettings.FindPin(c.Pins, pin.Kind, pin.Name); before != nil {
			wrong("The driver is already pinned at %s.", before.Place)
		}
		if len(b.SHA256) == 0 {
			wrong("sha256 needs at least one digest.")
		}

		for _, text := range b.SHA256 {
			digest := strings.TrimPrefix(strings.ToLower(text), "sha256:")
			if !hexDigest.MatchString(digest) {
				wrong("%q is not a SHA-256 digest: write the 64 digits that sha256sum prints.", text)
			}
			pin.SHA256 = append(pin.SHA256, digest)
		}
		c.Pins = append(c.Pins, pin)
	}
	return diags
}
