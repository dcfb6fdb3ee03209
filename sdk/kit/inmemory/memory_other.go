//go:build !linux

package inmemory

import "io/fs"

func isMemory(string) bool { return false }

func isNoexec(string) bool { return false }

func isOwn(fs.FileInfo) bool { return false }
