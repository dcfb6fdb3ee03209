package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// directory is the storage at an absolute path of this machine. A snapshot has all secrets of the cluster's
// configuration, so only the daemon's user can read a file, also while it is written.
type directory string

// openDirectory creates the directory if it is missing.
func openDirectory(path string) (storage, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	return directory(path), nil
}

func (d directory) path(name string) string { return filepath.Join(string(d), name) }

// List implements storage. It includes the subdirectories that it can read.
func (d directory) List(ctx context.Context, prefix string) (map[string]int64, error) {
	sizes := map[string]int64{}
	err := fs.WalkDir(os.DirFS(string(d)), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "." {
			return err
		}
		isWanted := strings.HasPrefix(name, prefix)
		if entry.IsDir() && (err != nil || !isWanted) {
			return fs.SkipDir
		}
		if entry.IsDir() || !isWanted {
			return ctx.Err()
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it has just been deleted or renamed
		}
		if err != nil {
			return err
		}
		sizes[name] = info.Size()
		return nil
	})
	if err != nil {
		return nil, d.failed("list", err)
	}
	return sizes, nil
}

// Put implements storage.
func (d directory) Put(_ context.Context, name string, _ int64, content io.Reader) error {
	if _, err := durable.WriteFrom(d.path(name), content, 0o600); err != nil {
		return d.failed("write "+name, err)
	}
	return nil
}

// PutRetained implements storage.
func (d directory) PutRetained(ctx context.Context, name, _ string, content []byte, until time.Time) error {
	if !until.IsZero() {
		return core.Errorf(core.CodeInvalid, "%s is a directory, which cannot retain files", d).WithHint("only S3 does")
	}
	return d.Put(ctx, name, int64(len(content)), bytes.NewReader(content))
}

// Get implements storage.
func (d directory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	info, err := os.Stat(d.path(name))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.IsDir()) {
		return nil, core.Errorf(core.CodeNotFound, "read %s in %s: this file or bucket does not exist", name, d)
	}
	file, err := os.Open(d.path(name))
	if err != nil {
		return nil, d.failed("read "+name, err)
	}
	return file, nil
}

// Delete implements storage.
func (d directory) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.failed("delete "+name, err)
	}
	return nil
}

// Close implements storage.
func (directory) Close() error { return nil }

// failed describes which operation has failed where. The text is always the same for the same failure, so that a
// schedule reports a lasting failure only once.
func (d directory) failed(operation string, err error) error {
	if own, ok := core.AsError(err); ok {
		return own
	}
	return core.Errorf(core.CodeUnavailable, "%s in %s: %w", operation, d, reason(err))
}

// reason returns an error without the name of the temporary file, which would make every occurrence different.
func reason(err error) error {
	var path *os.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	var link *os.LinkError
	if errors.As(err, &link) {
		return link.Err
	}
	return err
}
