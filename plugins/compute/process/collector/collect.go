// Package collector reads the output of instances from their pipes and appends it to their log files.
//
// Each target has one collector process. It survives the driver, because a program blocks when its pipe is full. It
// needs no configuration, and communicates only with the driver that has started it. It can be killed at any time
// without losing output: what it has not written is still in the pipe, which the instance itself keeps open for
// reading, too.
package collector

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/plugins/compute/process/logfile"
)

// ExitFile is a file in the directory of an ended instance.
const ExitFile = "exit.json"

// portion is how much is read from one pipe before the others are read.
const portion = 1 << 20

// fdDriver is a pipe from the driver. It has the ids of started and ended instances, one per line. When the driver
// ends, the pipe is closed.
const fdDriver = 0

// collector is the process that reads the pipes of a target.
type collector struct {
	instances string // the directory of all instances
	epoll     int
	pipes     map[int]*pipe // by file descriptor
	open      map[string]int
	driver    bool   // the driver still runs
	names     []byte // an incomplete line from the driver
	buffer    []byte
	lost      func() map[string][]string // see lostPipes
}

// pipe is an output pipe of an instance.
type pipe struct {
	fd   int
	path string
	file string // the log file
	lost byte   // the last byte that could not be written; 0 if nothing was lost
}

func newCollector(state string) (*collector, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	c := &collector{
		instances: filepath.Join(state, "instances"), epoll: epoll, pipes: map[int]*pipe{}, open: map[string]int{},
		driver: true, buffer: make([]byte, 64<<10),
	}
	c.lost = sync.OnceValue(func() map[string][]string { return lostPipes(c.instances) })
	return c, errors.Join(unix.SetNonblock(fdDriver, true), c.watch(fdDriver))
}

func (c *collector) watch(fd int) error {
	return unix.EpollCtl(c.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)})
}

// run collects output until the driver has ended and no process has a pipe open for writing.
func (c *collector) run() error {
	entries, err := os.ReadDir(c.instances)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") { // directories that are being filled or removed
			c.updateInstance(entry.Name())
		}
	}
	events := make([]unix.EpollEvent, 64)
	for c.driver || len(c.pipes) > 0 {
		n, err := unix.EpollWait(c.epoll, events, -1)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		for _, event := range events[:max(n, 0)] {
			if event.Fd == fdDriver {
				c.readNames()
			} else if p := c.pipes[int(event.Fd)]; p != nil && c.movePortion(p) == closed {
				c.closePipe(p)
			}
		}
	}
	return nil
}

// readNames reads the ids of instances that have changed.
func (c *collector) readNames() {
	n, err := unix.Read(fdDriver, c.buffer)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		return
	}
	if n <= 0 {
		c.driver = false
		_ = unix.EpollCtl(c.epoll, unix.EPOLL_CTL_DEL, fdDriver, nil) // it was added by newCollector
		return
	}
	for _, b := range c.buffer[:n] {
		if b != '\n' {
			c.names = append(c.names, b)
			continue
		}
		c.updateInstance(string(c.names))
		c.names = c.names[:0]
	}
}

// updateInstance opens the pipes of a starting instance, and closes those of an ended one.
func (c *collector) updateInstance(id string) {
	dir := filepath.Join(c.instances, id)
	_, ended := os.Lstat(filepath.Join(dir, ExitFile))
	for _, name := range []string{logfile.Stdout, logfile.Stderr} {
		path := logfile.PipePath(dir, name)
		p := c.pipes[c.open[path]]
		if p == nil {
			p = c.add(path, logfile.Path(dir, name))
			if p == nil {
				continue // the instance was removed, or is of an earlier version, which writes to its files
			}
		}
		// Close the pipe only if the instance has ended: it may not have opened the pipe yet.
		if _, gone := os.Lstat(path); (ended == nil || gone != nil) && c.drain(p) == closed {
			c.closePipe(p)
		}
	}
}

// drain moves the current content of a pipe to the file. It reads at most the capacity of a pipe.
func (c *collector) drain(p *pipe) state {
	for range logfile.PipeSize / len(c.buffer) {
		if s := c.movePortion(p); s != more {
			return s
		}
	}
	return more
}

func (c *collector) add(path, file string) *pipe {
	fd, err := unix.Open(path, readPipe, 0)
	if errors.Is(err, unix.ENOENT) {
		fd, err = c.findLost(path)
	}
	if err != nil {
		return nil
	}
	p := &pipe{fd: fd, path: path, file: file}
	c.pipes[fd], c.open[path] = p, fd
	if err := c.watch(fd); err != nil {
		c.closePipe(p)
		return nil
	}
	return p
}

func (c *collector) closePipe(p *pipe) {
	_ = unix.Close(p.fd) // only read from
	delete(c.pipes, p.fd)
	delete(c.open, p.path)
}

// The states of a pipe after reading a portion.
type state int

const (
	more   state = iota // it may have more data
	empty               // no data, but a process can still write
	closed              // no data, and no process can write
)

// movePortion moves data from a pipe to the end of the log file. The kernel removes it from the pipe only after it was
// written. If writing is impossible, such as on a full disk, the data is discarded, because an instance must not block
// on its log.
func (c *collector) movePortion(p *pipe) state {
	file, err := unix.Open(p.file, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return c.read(p, func([]byte) bool { return false })
	}
	defer func() { _ = unix.Close(file) }()
	// Another collector may read the same pipe if the state directory was deleted. The lock prevents both from writing
	// at the same time.
	_ = unix.Flock(file, unix.LOCK_EX) // until the file is closed
	// The driver may have shortened the file.
	end, err := unix.Seek(file, 0, unix.SEEK_END)
	if err != nil {
		return c.read(p, func([]byte) bool { return false })
	}
	if p.lost == 0 {
		to := end
		n, err := unix.Splice(p.fd, nil, file, &to, portion, unix.SPLICE_F_NONBLOCK|unix.SPLICE_F_MOVE)
		if err == nil || errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
			return after(n, err)
		}
	}
	// The disk is or was full, or the file system does not support splice.
	return c.read(p, func(data []byte) bool {
		if p.lost != 0 {
			data = trimAfterLoss(file, end, data, p.lost)
		}
		n, err := unix.Pwrite(file, data, end)
		return err == nil && n == len(data) && n > 0
	})
}

// read reads a portion from a pipe, even if it cannot be written. write must report whether it has written everything.
func (c *collector) read(p *pipe, write func([]byte) bool) state {
	n, err := unix.Read(p.fd, c.buffer)
	if n > 0 {
		last := c.buffer[n-1]
		if write(c.buffer[:n]) {
			last = 0
		}
		p.lost = last
	}
	return after(int64(n), err)
}

// trimAfterLoss returns the part of data that can be appended after lost output: complete lines, beginning on a new
// line. lost is the last lost byte.
func trimAfterLoss(file int, end int64, data []byte, lost byte) []byte {
	if lost != '\n' {
		_, data, _ = bytes.Cut(data, []byte{'\n'})
	}
	last := []byte{'\n'}
	if end > 0 {
		_, _ = unix.Pread(file, last, end-1) // after an error, assume that the file ends with a newline
	}
	if last[0] != '\n' && len(data) > 0 {
		return append([]byte{'\n'}, data...)
	}
	return data
}

func after(n int64, err error) state {
	switch {
	case errors.Is(err, unix.EAGAIN):
		return empty
	case err == nil && n == 0:
		return closed
	}
	return more
}
