package artifact

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// manifestFormat is the format number of manifests.
const manifestFormat = 1

// Tree is an unpacked artifact. If a tree has changed since it was unpacked, it is not used for new instances. The
// artifact is unpacked again, so a digest can have several trees.
type Tree struct {
	Name   string // in the store: the digest's hexadecimal digits, a dot, a number
	Dir    string
	Single bool   // it has only the file Single
	Sum    string // digest of its content
}

// manifest describes an unpacked tree. It is written before the tree gets its name.
type manifest struct {
	Format int    `json:"format"`
	Digest string `json:"digest"`
	Single bool   `json:"single"`
	Bytes  int64  `json:"bytes"`
	// Sum is the digest of names, modes, contents and link targets.
	Sum string `json:"sum"`
	// Quick is the digest of names, modes, sizes, inode numbers and times. If it has not changed, Sum has not changed
	// either.
	Quick string `json:"quick"`
}

// Tree returns the tree of a pinned artifact. If necessary it fetches the artifact from its source and unpacks it.
// Concurrent calls for the same digest do the work once.
func (s *Store) Tree(ctx context.Context, ref Ref, progress Progress) (tree Tree, err error) {
	defer func() { err = durable.Explain(err, s.dir) }()
	if err := CheckDigest(ref.Digest); err != nil {
		return Tree{}, err
	}
	if tree, _, err := s.current(ref.Digest); err != nil || tree.Name != "" {
		return tree, err
	}
	if err := s.FetchBlob(ctx, ref, progress); err != nil {
		return Tree{}, err
	}
	unlock, err := s.work.Lock(ctx, ref.Digest)
	if err != nil {
		return Tree{}, err
	}
	defer unlock()
	tree, next, err := s.current(ref.Digest)
	if err != nil || tree.Name != "" {
		return tree, err
	}
	return s.make(ctx, ref.Digest, next, progress)
}

// current returns the unchanged tree of a digest, or no tree and the number for the next one.
func (s *Store) current(digest string) (tree Tree, next int, err error) {
	for n := 0; ; n++ {
		name := strings.TrimPrefix(digest, "sha256:") + "." + strconv.Itoa(n)
		if !exists(s.manifest(name)) && !exists(s.path("trees", name)) {
			return Tree{}, n, nil
		}
		m, err := s.readManifest(name)
		if err != nil {
			continue // without a manifest changes cannot be detected
		}
		sum, err := s.Sum(name)
		if err != nil {
			return Tree{}, 0, err
		}
		if sum == m.Sum {
			return Tree{Name: name, Dir: s.path("trees", name), Single: m.Single, Sum: sum}, n, nil
		}
	}
}

func (s *Store) manifest(name string) string { return s.path("trees", name+".json") }

func (s *Store) readManifest(name string) (manifest, error) {
	var m manifest
	if err := durable.ReadJSON(s.manifest(name), &m); err != nil {
		return manifest{}, err
	}
	if m.Format != manifestFormat {
		return manifest{}, fmt.Errorf("%s has format %d, but this driver supports %d",
			s.manifest(name), m.Format, manifestFormat)
	}
	return m, nil
}

// make unpacks a blob into a temporary directory, syncs and renames it.
func (s *Store) make(ctx context.Context, digest string, number int, progress Progress) (Tree, error) {
	blob, err := os.Open(s.blob(digest))
	if err != nil {
		return Tree{}, err
	}
	defer func() { _ = blob.Close() }()
	if err := s.verify(ctx, blob, digest, progress); err != nil {
		return Tree{}, err
	}
	tmp, err := os.MkdirTemp(s.path("tmp"), "tree-*")
	if err != nil {
		return Tree{}, err
	}
	name := strings.TrimPrefix(digest, "sha256:") + "." + strconv.Itoa(number)
	m, err := s.fill(ctx, blob, digest, tmp)
	if err == nil {
		err = durable.WriteJSON(s.manifest(name), m)
	}
	tree := Tree{Name: name, Dir: s.path("trees", name), Single: m.Single, Sum: m.Sum}
	if err == nil {
		err = durable.Rename(tmp, tree.Dir)
	}
	if err != nil {
		return Tree{}, errors.Join(err, durable.RemoveTree(tmp))
	}
	// The directory was writable until now, because a rename needs that.
	return tree, os.Chmod(tree.Dir, dirMode())
}

// fill unpacks into tmp and describes the result.
func (s *Store) fill(ctx context.Context, blob *os.File, digest, tmp string) (manifest, error) {
	sums, single, err := unpack(ctx, blob, tmp, s.currentLimits())
	if err != nil {
		return manifest{}, err
	}
	if err := syncFS(tmp); err != nil {
		return manifest{}, err
	}
	d, err := digestTree(tmp, func(name string) (string, error) { return sums[name], nil })
	if err != nil {
		return manifest{}, err
	}
	return manifest{
		Format: manifestFormat, Digest: digest, Single: single, Bytes: d.bytes, Sum: d.full, Quick: d.quick,
	}, nil
}

// verify compares the blob's content with its digest, because disks may damage files.
func (s *Store) verify(ctx context.Context, blob *os.File, digest string, progress Progress) error {
	size, err := rewind(blob)
	if err != nil {
		return err
	}
	sum := newSum()
	if err := copyLimited(ctx, sum, io.NewSectionReader(blob, 0, size), size, Limits{Bytes: size}, progress); err != nil {
		return err
	}
	return s.checkBlob(digest, sum.digest())
}

// checkBlob removes a blob with a wrong digest, so that the next attempt fetches it again.
func (s *Store) checkBlob(digest, got string) error {
	if got == digest {
		return nil
	}
	blob := s.blob(digest)
	return errors.Join(sdk.Unavailable(0, "%s is damaged and was removed: its digest is %s now", blob, got),
		os.Remove(blob))
}

// syncFS syncs the whole file system of dir with one call, which is faster than one call for each file.
func syncFS(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Syncfs(int(d.Fd())), d.Close()); err != nil {
		return fmt.Errorf("sync the file system of %s: %w", dir, err)
	}
	return nil
}
