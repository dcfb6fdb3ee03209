package rewrite

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const (
	aclAttribute   = "system.posix_acl_access"
	labelAttribute = "security.selinux"
	largestValue   = 64 << 10 // of an extended attribute
)

// copyAttributes copies the extended attributes that decide about access.
func copyAttributes(next *os.File, old string) error {
	fd, value := int(next.Fd()), make([]byte, largestValue)

	// If the policy forbids this, the file has the usual label of its directory.
	if size, err := unix.Getxattr(old, labelAttribute, value); err == nil {
		_ = unix.Fsetxattr(fd, labelAttribute, value[:size], 0)
	}

	size, err := unix.Getxattr(old, aclAttribute, value)
	switch {
	case err == nil:
		err = unix.Fsetxattr(fd, aclAttribute, value[:size], 0)
	case errors.Is(err, unix.ENOTSUP):
		return nil
	case errors.Is(err, unix.ENODATA): // the new file may have inherited one from its directory
		err = unix.Fremovexattr(fd, aclAttribute)
	}

	if err != nil && !errors.Is(err, unix.ENODATA) {
		return fmt.Errorf("keep the ACL: %w", err)
	}
	return nil
}
