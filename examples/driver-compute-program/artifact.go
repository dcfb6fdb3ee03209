package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// Resolve returns the digest of the program file.
func (d *driver) Resolve(ctx context.Context, a sdk.Artifact) (sdk.Artifact, error) {
	var err error
	a.Digest, err = copyProgram(ctx, io.Discard, a.Source)
	if err != nil {
		return a, err
	}
	if a.Checksum != "" && a.Checksum != a.Digest {
		return a, sdk.InvalidConfig("artifact.checksum", "%s has %s", a.Source, a.Digest)
	}
	return a, nil
}

// Fetch copies the program to the store of the driver, where it does not change. If the file has changed since
// Resolve, its digest is different, and Fetch fails.
func (d *driver) Fetch(ctx context.Context, a sdk.Artifact, progress func(sdk.FetchProgress)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.store.ready(); err != nil {
		return err
	}
	final := d.store.artifact(a.Digest)
	if _, err := os.Stat(final); err == nil {
		return nil
	}
	f, err := os.CreateTemp(filepath.Dir(final), ".new-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // after the rename, it does not exist any more
	got, err := copyProgram(ctx, f, a.Source)
	if err == nil && got != a.Digest {
		err = sdk.Conflict("%s has changed since it was pinned: it is %s now, and was %s", a.Source, got, a.Digest)
	}
	if err := errors.Join(err, f.Chmod(0o555), f.Sync(), f.Close()); err != nil {
		return err
	}
	if info, err := os.Stat(f.Name()); err == nil && progress != nil {
		progress(sdk.FetchProgress{Done: info.Size(), Total: info.Size()})
	}
	return durable.Rename(f.Name(), final)
}

// Prune removes artifacts that no instance uses.
func (d *driver) Prune(_ context.Context, keep []string) (freed int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.store.ready(); err != nil {
		return 0, err
	}
	if err := statedir.PruneDestroyed(d.store.dir); err != nil {
		return 0, err
	}
	records, err := d.store.list()
	if err != nil {
		return 0, err
	}
	used := make([]string, 0, len(records)+len(keep))
	for _, r := range records {
		used = append(used, fileName(r.Spec.Artifact.Digest))
	}
	for _, digest := range keep {
		used = append(used, fileName(digest))
	}
	dir := filepath.Dir(d.store.artifact(""))
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || slices.Contains(used, e.Name()) {
			continue // already removed, or still needed
		}
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return freed, err
		}
		freed += info.Size()
	}
	return freed, nil
}

// copyProgram copies a regular file and returns its digest.
func copyProgram(ctx context.Context, to io.Writer, source string) (string, error) {
	if !filepath.IsAbs(source) || strings.ContainsRune(source, 0) {
		return "", sdk.InvalidConfig("artifact.source", "%q is not the absolute path of a program", source)
	}
	info, err := os.Stat(source)
	if errors.Is(err, fs.ErrNotExist) {
		return "", sdk.NotFound("artifact %s: %w", source, err)
	}
	if err == nil && !info.Mode().IsRegular() {
		err = sdk.InvalidConfig("artifact.source", "%s is not a file", source)
	}
	if err != nil {
		return "", err
	}
	f, err := os.Open(source)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // read only
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(to, hash), contextReader{ctx, f}); err != nil {
		return "", err
	}
	return "sha256:" + hex.EncodeToString(hash.Sum(nil)), nil
}

// contextReader stops a long copy when its context ends.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}
