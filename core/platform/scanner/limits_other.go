//go:build !linux

package scanner

import "os/exec"

func memoryLimit() int64      { return 1 << 30 }
func lowerPriority()          {}
func limitMemory(int, int64)  {}
func endWithParent(*exec.Cmd) {}
