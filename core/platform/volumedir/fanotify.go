package volumedir

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	nameEvents = unix.FAN_CREATE | unix.FAN_DELETE | unix.FAN_MOVE
	// A write through mmap or asynchronous I/O has no event, but the file must have been opened for it.
	watchedEvents = nameEvents | unix.FAN_OPEN | unix.FAN_MODIFY | unix.FAN_ATTRIB | unix.FAN_CLOSE_WRITE |
		unix.FAN_ONDIR | unix.FAN_EVENT_ON_CHILD
	// maxNames limits the memory for the changes between two passes. After more, the next pass walks.
	maxNames = 100_000
)

// handle identifies an inode whatever its names are.
type handle struct {
	kind  int32
	bytes string
}

func handleOf(f *os.File) (handle, error) {
	h, _, err := unix.NameToHandleAt(int(f.Fd()), "", unix.AT_EMPTY_PATH)
	if err != nil {
		return handle{}, err
	}
	return handle{h.Type(), string(h.Bytes())}, nil
}

// suspects is what may have changed. The zero value is everything.
type suspects struct {
	names named
	files map[handle]bool
}

func noSuspects() suspects { return suspects{named{}, map[handle]bool{}} }

func (s suspects) union(other suspects) suspects {
	if s.names == nil || other.names == nil {
		return suspects{}
	}
	maps.Copy(s.files, other.files)
	return suspects{s.names.union(other.names), s.files}
}

// watcher lets the kernel name what happens in the directories of a volume. It needs root and Linux 5.9. inotify would
// not do: it gives only names, and a file can be changed through a hard link that is gone afterwards.
type watcher struct {
	fd    int
	close func()

	mu     sync.Mutex
	paths  map[handle]string // of the directories, when a pass has last seen them
	root   handle
	found  suspects
	count  int // of the names in found
	buffer [64 << 10]byte
}

func newWatcher() (*watcher, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_UNLIMITED_QUEUE|unix.FAN_UNLIMITED_MARKS|
		unix.FAN_REPORT_FID|unix.FAN_REPORT_DFID_NAME, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}

	// The kernel merges the events that wait, so reading seldom is cheap.
	w := &watcher{fd: fd, paths: map[handle]string{}}
	ctx, cancel := context.WithCancel(context.Background())
	w.close = cancel
	go func() {
		defer func() { _ = unix.Close(fd) }() // only read
		for retry.Pause(ctx, time.Second/2) == nil {
			w.mu.Lock()
			w.drain()
			w.mu.Unlock()
		}
	}()
	return w, nil
}

// watch begins to watch a directory, or notes its new path. It returns the number of directories so far.
func (w *watcher) watch(dir *os.File, path string) (int, error) {
	h, err := handleOf(dir)
	if err != nil {
		return 0, err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.paths[h] = path
	if path == "." && w.root != h {
		if w.root != (handle{}) { // else take has reported it
			w.found = suspects{}
		}
		w.root = h
	}
	return len(w.paths), unix.FanotifyMark(w.fd, unix.FAN_MARK_ADD, watchedEvents, int(dir.Fd()), ".")
}

// take returns what has happened since the last call. That is everything if the root is another directory, as after a
// restore, or if its file system was mounted again, which ends all watching.
func (w *watcher) take(root string) suspects {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drain()

	h, _, err := unix.NameToHandleAt(unix.AT_FDCWD, root, 0)
	if err != nil || w.root != (handle{h.Type(), string(h.Bytes())}) || !w.isWatched(root) {
		w.root, w.found = handle{}, suspects{}
	}

	found := w.found
	w.found, w.count = noSuspects(), 0
	return found
}

// isWatched removes an event that was never asked for. That fails if the directory has no mark.
func (w *watcher) isWatched(dir string) bool {
	return unix.FanotifyMark(w.fd, unix.FAN_MARK_REMOVE, unix.FAN_ACCESS, unix.AT_FDCWD, dir) == nil
}

// drain reads the events that wait.
func (w *watcher) drain() {
	for {
		n, err := unix.Read(w.fd, w.buffer[:])
		if err != nil {
			if !errors.Is(err, unix.EAGAIN) {
				w.found = suspects{}
			}
			return
		}

		for events := w.buffer[:n]; len(events) > 0; {
			length := binary.NativeEndian.Uint32(events)
			w.note(parseEvent(events[:length]))
			events = events[length:]
		}
		if n < len(w.buffer)/2 { // the queue was empty; a busy program would keep this loop going
			return
		}
	}
}

// ownProcess opens the files of volumes only to read them.
var ownProcess = os.Getpid()

func (w *watcher) note(e event) {
	isOnlyRead := e.mask == unix.FAN_OPEN|unix.FAN_ONDIR || e.mask == unix.FAN_OPEN && e.process == ownProcess
	if isOnlyRead || w.found.names == nil {
		return
	}

	dir, isKnown := w.paths[e.dir] // the event of an overflow has none
	if !isKnown || max(w.count, len(w.found.files)) > maxNames {
		w.found = suspects{}
		return
	}

	w.count += w.found.names.add(filepath.Join(dir, e.name), e.mask&nameEvents != 0)
	if e.file != (handle{}) {
		w.found.files[e.file] = true
	}
}

type event struct {
	mask      uint64
	process   int
	dir, file handle
	name      string
}

// parseEvent reads a fanotify_event_metadata, and each fanotify_event_info_fid after it.
func parseEvent(data []byte) event {
	order := binary.NativeEndian
	e := event{mask: order.Uint64(data[8:]), process: int(order.Uint32(data[20:]))}

	for info := data[order.Uint16(data[6:]):]; len(info) > 0; info = info[order.Uint16(info[2:]):] {
		end := 20 + order.Uint32(info[12:])
		h := handle{int32(order.Uint32(info[16:])), string(info[20:end])}
		switch info[0] {
		case unix.FAN_EVENT_INFO_TYPE_FID:
			e.file = h
		case unix.FAN_EVENT_INFO_TYPE_DFID_NAME:
			name, _, _ := bytes.Cut(info[end:], []byte{0})
			e.dir, e.name = h, string(name)
		}
	}
	return e
}
