// Package logfile limits, times and reads the logs of instances.
//
// Instances write to pipes, and package collector appends the output to plain files, also while the driver does not
// run. To limit the disk usage, the driver punches holes: it frees the oldest blocks of a file. The writer does not
// notice that, and all offsets stay valid. So the apparent size of a file grows, but not its disk usage. On file
// systems without holes the file is truncated. Instances of earlier versions write directly to the files.
//
// The driver writes an index beside the files with the times of the lines. It also defines the order of the lines of
// both streams (order.go). Lines that were written while no driver was running have no time.
package logfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// Folder is the directory of the output files in an instance's directory.
const Folder = "log"

// The output streams, which are also the names of their files.
const (
	Stdout = "stdout"
	Stderr = "stderr"
)

// batchPause is the pause between two updates of the index. It is also the precision of the times of lines, but not of
// their order.
const batchPause = 50 * time.Millisecond

// The times that catchUp waits.
const (
	settlePause      = 200 * time.Microsecond
	maxSettle        = 20 * time.Millisecond
	collectorTimeout = 100 * time.Millisecond // for the collector on a busy machine
)

// Logs limits, times and reads the logs of all instances of a target. It uses no CPU while nothing is written.
type Logs struct {
	events *os.File // inotify
	fd     int      // of events; (*os.File).Fd would make its reads block a thread
	done   chan struct{}
	loop   sync.WaitGroup

	mu      sync.Mutex
	buffer  []byte                // for events
	written map[*instanceLog]bool // logs with writes that are not in the index yet
	logs    map[string]*instanceLog
	watches map[int32]watch
}

// watch is an inotify watch of one stream, or of the directory of a log.
type watch struct {
	log    *instanceLog
	stream string
}

// instanceLog is the log of one instance. The lock of Logs guards its streams.
type instanceLog struct {
	dir        string
	watches    []int32
	streams    []*stream
	writes     []string      // the stream of each write since the last update
	since      time.Time     // of the first of them
	lastChange time.Time     // of the last event or growth
	changed    chan struct{} // closed, and replaced, when something was written
	gone       chan struct{} // closed when the log is removed
}

// New starts to watch logs.
func New() (*Logs, error) {
	k, err := newLogs()
	if err == nil {
		k.loop.Go(k.run)
	}
	return k, err
}

// newLogs is like New, but updates the index only when a log is read.
func newLogs() (*Logs, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("start inotify (see /proc/sys/fs/inotify): %w", err)
	}
	return &Logs{
		events: os.NewFile(uintptr(fd), "inotify"), fd: fd, done: make(chan struct{}), buffer: make([]byte, 64<<10),
		written: map[*instanceLog]bool{},
		logs:    map[string]*instanceLog{}, watches: map[int32]watch{},
	}, nil
}

// Close stops watching, and ends all readers that follow a log. The files stay.
func (k *Logs) Close() error {
	close(k.done)
	err := k.events.Close()
	k.loop.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	for id := range k.logs {
		k.drop(id)
	}
	return err
}

// Add starts to watch the log of an instance with the given directory. It keeps up to most bytes of each stream.
func (k *Logs) Add(id, dir string, most int64) error {
	folder := filepath.Join(dir, Folder)
	if err := os.MkdirAll(folder, 0o711); err != nil {
		return err
	}
	wd, err := unix.InotifyAddWatch(k.fd, folder, unix.IN_MODIFY|unix.IN_ONLYDIR)
	if errors.Is(err, unix.ENOSPC) {
		return fmt.Errorf("no inotify watch is left for %s: raise fs.inotify.max_user_watches: %w", folder, unix.EAGAIN)
	}
	if err != nil {
		return fmt.Errorf("watch %s: %w", folder, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.logs[id] != nil {
		return nil
	}
	l := &instanceLog{dir: dir, changed: make(chan struct{}), gone: make(chan struct{})}
	k.logs[id] = l
	k.watch(l, wd, "")
	for _, name := range []string{Stdout, Stderr} {
		s := openStream(dir, name, most)
		l.streams = append(l.streams, s)
		if s.pipe < 0 {
			wd, err = k.watchFile(s.path)
		} else {
			wd, err = unix.InotifyAddWatch(k.fd, PipePath(dir, name), unix.IN_MODIFY)
		}
		if err != nil {
			continue // the order of lines is less exact
		}
		if s.pipe < 0 {
			l.watches = append(l.watches, int32(wd))
		} else {
			k.watch(l, wd, name)
		}
	}
	return nil
}

func (k *Logs) watch(l *instanceLog, wd int, stream string) {
	l.watches = append(l.watches, int32(wd))
	k.watches[int32(wd)] = watch{log: l, stream: stream}
}

// watchFile makes the kernel report each write to a file. Normally it merges consecutive equal events. With a second
// watch, the events of both alternate, so they are not merged.
func (k *Logs) watchFile(path string) (int, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	_ = f.Close() // nothing was written to it
	return unix.InotifyAddWatch(k.fd, path, unix.IN_MODIFY)
}

// Remove stops watching the log of an ended instance. Readers that follow it get the last lines and end.
func (k *Logs) Remove(id string) {
	k.mu.Lock()
	log := k.logs[id]
	k.mu.Unlock()
	if log != nil {
		k.awaitCollected(context.Background(), log)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if l := k.logs[id]; l != nil {
		// It fails if the directory was removed, which also removes the watch.
		for _, wd := range l.watches {
			_, _ = unix.InotifyRmWatch(k.fd, uint32(wd))
		}
		k.drop(id)
	}
}

func (k *Logs) drop(id string) {
	l := k.logs[id]
	delete(k.logs, id)
	delete(k.written, l)
	for _, wd := range l.watches {
		delete(k.watches, wd)
	}
	for _, s := range l.streams {
		s.releasePipe()
	}
	close(l.gone)
}

func (k *Logs) run() {
	timer := time.NewTimer(batchPause)
	defer timer.Stop()
	for k.await() {
		k.catchUp()
		timer.Reset(batchPause)
		select {
		case <-timer.C:
		case <-k.done:
			return
		}
	}
}

// await waits for events. It returns false after Close.
func (k *Logs) await() bool {
	raw, err := k.events.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0 && err == nil
	})
	return err == nil
}

// catchUp updates the index with everything that was written. Readers call it first, so that all lines have a time and
// an order.
func (k *Logs) catchUp() {
	pause := retry.Backoff{First: settlePause}
	for wait := pause.Next(); !k.updateWritten() && wait < collectorTimeout; wait = pause.Next() {
		select {
		case <-time.After(wait):
		case <-k.done:
			return
		}
	}
}

// updateWritten updates the index of the logs that were written to, and reports whether it has updated all. The kernel
// reports a write a moment after the file has grown. So a log is updated only when neither its size nor its events have
// changed for settlePause. If an instance writes continuously, it is updated after maxSettle.
func (k *Logs) updateWritten() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	n := k.readEvents()
	now := time.Now()
	k.handleEvents(k.buffer[:n], now)
	all := true
	for l := range k.written {
		if l.lastChange.Equal(now) && now.Sub(l.since) < collectorTimeout {
			l.setExpected()
		}
		if !l.hasArrived() && now.Sub(l.since) < overdue {
			all = false
			continue
		}
		if l.measure() {
			l.lastChange = time.Now()
		}
		if time.Since(l.lastChange) < settlePause && now.Sub(l.since) < maxSettle {
			all = false
			continue
		}
		l.update(now)
		delete(k.written, l)
		close(l.changed)
		l.changed = make(chan struct{})
	}
	return all
}

// readEvents reads the available events into the buffer, without waiting.
func (k *Logs) readEvents() int {
	raw, err := k.events.SyscallConn()
	if err != nil {
		return 0
	}
	n := 0
	err = raw.Control(func(fd uintptr) { n, _ = unix.Read(int(fd), k.buffer) }) // fails if there are none
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// handleEvents records the writes of the events.
func (k *Logs) handleEvents(events []byte, now time.Time) {
	for len(events) >= unix.SizeofInotifyEvent {
		watch := int32(binary.NativeEndian.Uint32(events))
		mask := binary.NativeEndian.Uint32(events[4:])
		end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(events[12:]))
		name := string(bytes.TrimRight(events[unix.SizeofInotifyEvent:end], "\x00"))
		events = events[end:]
		if mask&unix.IN_Q_OVERFLOW != 0 {
			for _, l := range k.logs {
				k.recordWrite(l, "", now)
			}
		}
		if w, ok := k.watches[watch]; ok {
			k.recordWrite(w.log, cmp.Or(w.stream, w.log.writer(name)), now)
		}
	}
}

func (k *Logs) recordWrite(l *instanceLog, stream string, now time.Time) {
	if !k.written[l] {
		k.written[l], l.since, l.writes = true, now, nil
	}
	l.lastChange = now
	l.writes = append(l.writes, stream)
}
