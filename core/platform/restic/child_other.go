//go:build !linux

package restic

import (
	"errors"
	"os/exec"
)

// runAsChild runs a command for the client. It does not watch the command: a user does.
func runAsChild(cmd *exec.Cmd, _ func(pid int)) error { return cmd.Run() }

func bytesMoved(int) (int64, error) { return 0, errors.ErrUnsupported }
