package terraform

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/sdk"
)

// maxModule is the maximum size of a module's files.
const maxModule = 64 << 20

// isOfModule reports whether a file belongs to a module: not what terraform or git have made beside it. The modules
// that it uses do, because their versions are not in terraform's lock file.
func isOfModule(name string) bool {
	for _, part := range strings.Split(name, "/") {
		if part == ".git" {
			return false
		}
	}
	base := path.Base(name)
	return (name != ".terraform/providers" && name != ".terraform/terraform.tfstate" &&
		name != ".terraform/environment") &&
		!strings.HasPrefix(base, "terraform.tfstate") && !strings.HasPrefix(base, ".terraform.tfstate")
}

// pack writes the files of a module as a tar archive, which has the same bytes for the same content.
func pack(ctx context.Context, dir string, w io.Writer) error {
	archive := tar.NewWriter(w)
	files := os.DirFS(dir)
	var size int64
	err := fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil || name == "." {
			return err
		}
		if !isOfModule(name) {
			if e.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if e.IsDir() {
			return nil
		}
		info, err := fs.Stat(files, name) // of what a link leads to
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a file", name)
		}
		size += info.Size()
		if size > maxModule {
			return fmt.Errorf("the module has more than %d MiB", maxModule>>20)
		}
		mode := int64(0o644)
		if info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		if err := archive.WriteHeader(&tar.Header{
			Name: name, Mode: mode, Size: info.Size(), Format: tar.FormatPAX,
		}); err != nil {
			return err
		}
		f, err := files.Open(name)
		if err != nil {
			return err
		}
		_, err = io.Copy(archive, f)
		return errors.Join(err, f.Close())
	})
	return errors.Join(err, archive.Close())
}

// unpack writes the files of an archive of pack into an empty directory.
func unpack(r io.Reader, dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // read only
	archive := tar.NewReader(io.LimitReader(r, 2*maxModule))
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg || !filepath.IsLocal(h.Name) {
			return fmt.Errorf("%q is not a file of a module", h.Name)
		}
		if err := root.MkdirAll(path.Dir(h.Name), 0o700); err != nil {
			return err
		}
		f, err := root.OpenFile(h.Name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, fs.FileMode(h.Mode)&0o755)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, archive) //nolint:gosec // the reader is limited
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// copyLocal copies a module from this node. A link is replaced by what it leads to, if that may be read.
func copyLocal(ctx context.Context, from, to string, allowed func(path string) error) error {
	var size int64
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		if err != nil || name == "." {
			return err
		}
		if !isOfModule(filepath.ToSlash(name)) || e.Name() == ".terraform" {
			if e.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if e.IsDir() {
			return os.Mkdir(filepath.Join(to, name), 0o700)
		}
		target, err := filepath.EvalSymlinks(path)
		if err != nil {
			return err
		}
		if err := allowed(target); err != nil {
			return err
		}
		info, err := os.Stat(target)
		if err != nil {
			return err
		}
		if info.IsDir() {
			if err := os.Mkdir(filepath.Join(to, name), 0o700); err != nil {
				return err
			}
			return copyLocal(ctx, target, filepath.Join(to, name), allowed)
		}
		if !info.Mode().IsRegular() {
			return sdk.InvalidConfig("artifact.source", "%s is neither a file nor a directory", path)
		}
		size += info.Size()
		if size > maxModule {
			return sdk.InvalidConfig("artifact.source", "the module has more than %d MiB", maxModule>>20)
		}
		return copyFile(target, filepath.Join(to, name), info.Mode()&0o100|0o600)
	})
}

func copyFile(from, to string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read only
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
