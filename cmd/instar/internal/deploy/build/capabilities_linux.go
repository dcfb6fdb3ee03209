package build

import "syscall"

// readCapabilities returns what setcap has given to a file. A builder copies that into the image.
func readCapabilities(file string) []byte {
	value := make([]byte, 64)
	size, err := syscall.Getxattr(file, "security.capability", value)
	if err != nil {
		return nil // it has none, or its file system cannot have any
	}
	return value[:size]
}
