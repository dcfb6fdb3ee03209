package driverhost

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
)

// image is the state of a driver binary when its digest was computed.
type image struct {
	path   string
	digest core.Digest
	stamp  stamp
}

// stamp shows whether a file has changed since its digest was computed, without reading it. An installation replaces
// the file by a rename, which changes the inode. A write changes the modification time.
type stamp struct {
	info fs.FileInfo
	size int64
	time time.Time
}

func stampOf(info fs.FileInfo) stamp { return stamp{info, info.Size(), info.ModTime()} }

func (s stamp) same(o stamp) bool {
	return s.info != nil && o.info != nil && os.SameFile(s.info, o.info) && s.size == o.size && s.time.Equal(o.time)
}

// images caches digests by file, so that unchanged binaries are not read again.
type images struct {
	mu    sync.Mutex
	known map[string]image
}

func newImages() *images { return &images{known: map[string]image{}} }

// read returns the image of a binary. It computes the digest if the file has changed.
func (c *images) read(path string) (image, error) {
	info, err := os.Stat(path)
	if err != nil {
		return image{}, err
	}
	now := stampOf(info)
	c.mu.Lock()
	known := c.known[path]
	c.mu.Unlock()
	if known.stamp.same(now) {
		return known, nil
	}
	digest, err := lockfile.Digest(path)
	if err != nil {
		return image{}, err
	}
	// The stamp is older than the digest, so a change in between is detected by the next call.
	fresh := image{path: path, digest: digest, stamp: now}
	c.mu.Lock()
	c.known[path] = fresh
	c.mu.Unlock()
	return fresh, nil
}

// runs reports whether a process executes this image. The binary could have been replaced between the computation of
// the digest and the start.
func (i image) runs(pid int) error {
	info, err := os.Stat("/proc/" + strconv.Itoa(pid) + "/exe")
	if err != nil {
		return fmt.Errorf("what process %d executes: %w", pid, err)
	}
	if !i.stamp.same(stampOf(info)) {
		return fmt.Errorf("%s was replaced while it was being launched", i.path)
	}
	return nil
}
