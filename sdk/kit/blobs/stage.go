package blobs

import (
	"context"
	_ "crypto/sha256" // package digest needs it
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	maxBytes = 64 << 30 // of one image
	maxFiles = 4096     // of one archive
	minFree  = 1 << 30  // bytes that stay free for the cluster's log; on a small disk, a twentieth of it
	stride   = 8 << 20  // bytes between two checks of the limits
)

// stage collects the blobs of one image. Only these count when it is verified, so an archive cannot claim a layer of
// another image by naming its digest.
type stage struct {
	store *Store
	dir   string
	bytes int64
	blobs map[digest.Digest]bool // true: it is a link to the blob of another image
}

// add stores the image that fill has put into a new stage.
func (s *Store) add(fill func(*stage) (parts, error)) (digest.Digest, error) {
	dir, err := os.MkdirTemp(s.Dir, tempPrefix)
	if err != nil {
		return "", durable.Explain(err, s.Dir)
	}
	defer func() { _ = os.RemoveAll(dir) }() // otherwise the next Open removes it
	st := &stage{store: s, dir: dir, blobs: map[digest.Digest]bool{}}
	p, err := fill(st)
	if err == nil {
		err = st.commit(p)
	}
	return p.Image, durable.Explain(err, s.Dir)
}

func (st *stage) path(blob digest.Digest) string { return filepath.Join(st.dir, blob.Encoded()) }

func (st *stage) has(blob digest.Digest) bool {
	_, has := st.blobs[blob]
	return has
}

// put writes a blob, and returns its digest.
func (st *stage) put(ctx context.Context, content io.Reader) (digest.Digest, error) {
	file, err := os.CreateTemp(st.dir, tempPrefix)
	if err != nil {
		return "", err
	}
	sum := digest.SHA256.Digester()
	if err := errors.Join(st.copyLimited(ctx, io.MultiWriter(file, sum.Hash()), content), file.Close()); err != nil {
		return "", err
	}
	st.blobs[sum.Digest()] = false
	return sum.Digest(), os.Rename(file.Name(), st.path(sum.Digest()))
}

func (st *stage) copyLimited(ctx context.Context, w io.Writer, r io.Reader) error {
	for ctx.Err() == nil {
		var disk syscall.Statfs_t
		if syscall.Statfs(st.dir, &disk) == nil && disk.Bavail < min(minFree/uint64(disk.Bsize), disk.Blocks/20) {
			return sdk.Unavailable(time.Minute, "the file system of %s is nearly full", st.store.Dir)
		}
		n, err := io.Copy(w, io.LimitReader(r, stride))
		st.bytes += n
		if st.bytes > maxBytes {
			return refuse("the image is larger than %d GiB", maxBytes>>30)
		}
		if err != nil || n < stride {
			return err
		}
	}
	return context.Cause(ctx)
}

// share links a blob of another image into the stage, and reports whether there was an intact one.
func (st *stage) share(blob digest.Digest) bool {
	others, _ := fs.Glob(os.DirFS(st.store.Dir), "[0-9a-f]*/"+blob.Encoded()) // the pattern is valid
	link := filepath.Join(st.dir, tempPrefix+"link")
	for _, other := range others {
		other = filepath.Join(st.store.Dir, other)
		if copyVerified(io.Discard, other, blob) == nil && os.Link(other, link) == nil &&
			os.Rename(link, st.path(blob)) == nil {
			st.blobs[blob] = true
			return true
		}
	}
	return false
}

// commit makes the stage the directory of an image, without the blobs that are not a part of it.
func (st *stage) commit(p parts) error {
	if st.store.Export(p.Image, io.Discard) == nil { // removes a damaged copy
		return nil
	}
	needed := p.blobs()
	for blob, isShared := range st.blobs {
		var err error
		switch {
		case !slices.Contains(needed, blob):
			err = os.Remove(st.path(blob))
		case !isShared && !st.share(blob):
			err = syncFile(st.path(blob))
		}
		if err != nil {
			return err
		}
	}
	if err := durable.WriteJSON(filepath.Join(st.dir, partsFile), p); err != nil {
		return err
	}
	err := durable.Rename(st.dir, st.store.path(p.Image, ""))
	if errors.Is(err, fs.ErrExist) {
		return nil // a concurrent call has stored it
	}
	return err
}

func syncFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
