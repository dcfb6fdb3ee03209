package support

import "github.com/instarhq/instar/core"

// ScanGap returns a function that says why a target cannot read an artifact for a scan. image may be nil. If it
// declares a command, it is a container image, whose layers need no program to be read.
func ScanGap(image *core.Image) func(core.Unsupported) string {
	return func(u core.Unsupported) string {
		if image != nil && len(image.Entrypoint)+len(image.Command) > 0 {
			return ""
		}
		return u.Scan
	}
}
