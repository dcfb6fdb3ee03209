//go:build !linux

package rewrite

import "os"

// copyAttributes copies nothing, because other systems do not keep an ACL in an extended attribute.
func copyAttributes(*os.File, string) error { return nil }
