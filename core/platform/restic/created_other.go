//go:build !linux

package restic

import (
	"errors"
	"time"
)

// creationTime is only needed for backups, and those run on Linux.
func creationTime(string) (time.Time, error) { return time.Time{}, errors.ErrUnsupported }
