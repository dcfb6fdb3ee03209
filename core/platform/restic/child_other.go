//go:build !linux

package restic

import "os/exec"

// runAsChild runs a command for the client.
func runAsChild(cmd *exec.Cmd) error { return cmd.Run() }
