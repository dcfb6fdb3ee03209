//go:build !linux

package build

// readCapabilities returns nothing, because only files of Linux have capabilities.
func readCapabilities(string) []byte { return nil }
