package main

import (
	"fmt"
	"os"
	"os/signal"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

// hangups makes the daemon survive SIGHUP, and open its log again, as logrotate expects.
type hangups struct {
	signals chan os.Signal
	paths   map[int]string // of standard output and standard error, if they are files
}

// catchHangups must run at the start, because a descriptor has another path after its file was renamed.
func catchHangups() hangups {
	h := hangups{signals: make(chan os.Signal, 1), paths: map[int]string{}}
	signal.Notify(h.signals, unix.SIGHUP)

	for _, fd := range []int{unix.Stdout, unix.Stderr} {
		path, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd)) // without a path, the descriptor stays as it is
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() {
			h.paths[fd] = path
		}
	}
	return h
}

// serve handles the signals until the process ends.
func (h hangups) serve(log hclog.Logger) {
	for range h.signals {
		for fd, path := range h.paths {
			if err := reopen(fd, path); err != nil {
				log.Warn("cannot open the log again, so it stays in the old file", "path", path, "error", err)
			}
		}
		log.Info("got SIGHUP, and keeps running; a changed configuration needs a restart")
	}
}

// reopen points a descriptor to the file that has a path now. It follows no link, because other accounts may write to
// a directory of logs.
func reopen(fd int, path string) error {
	const flags = unix.O_WRONLY | unix.O_CREAT | unix.O_APPEND | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
	opened, err := unix.Open(path, flags, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(opened) }() // fd keeps the file open
	return unix.Dup2(opened, fd)
}
