package advisories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mholt/archives"

	"github.com/instarhq/instar/sdk/scan"
)

// Read imports a file of any supported format into the folder dir. If dir is a folder of an earlier Read, it is
// replaced after the import has finished.
func Read(file, dir string) (scan.Advisories, error) {
	if err := replaceable(dir); err != nil {
		return scan.Advisories{}, err
	}
	f, err := os.Open(file)
	if err != nil {
		return scan.Advisories{}, plain(err)
	}
	defer f.Close() //nolint:errcheck // opened for reading
	if info, err := f.Stat(); err != nil || info.IsDir() {
		return scan.Advisories{}, errors.Join(err, fmt.Errorf("%s is a directory, not a file", file))
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return scan.Advisories{}, err
	}
	fresh, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir)+"-*")
	if err != nil {
		return scan.Advisories{}, err
	}
	defer os.RemoveAll(fresh) //nolint:errcheck // after a success it was renamed; otherwise the first error matters
	i := newImport(fresh)
	if err := errors.Join(i.file(f, filepath.Base(file)), i.close()); err != nil {
		return scan.Advisories{}, err
	}
	told, err := i.result(file)
	if err != nil {
		return scan.Advisories{}, err
	}
	if err := os.RemoveAll(dir); err != nil {
		return scan.Advisories{}, err
	}
	return told, os.Rename(fresh, dir)
}

// replaceable returns an error unless the folder is empty or has advisories, so that it may be removed.
func replaceable(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(entries) > 0 && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == sourceFile }) {
		return fmt.Errorf("%s has other files: name a new folder", dir)
	}
	return nil
}

func plain(err error) error {
	if path := new(fs.PathError); errors.As(err, &path) && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist", path.Path)
	}
	return err
}

// file reads a plain or compressed file, or all files of an archive.
func (i *importing) file(f *os.File, name string) error {
	ctx := context.Background()
	format, content, err := archives.Identify(ctx, "", f) // by its content, because the name may be wrong
	if errors.Is(err, archives.NoMatch) {
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		return i.document(name, f)
	}
	if err != nil {
		return fmt.Errorf("%s cannot be read: %w", name, err)
	}
	if extractor, ok := format.(archives.Extractor); ok {
		i.archive = true
		err := extractor.Extract(ctx, content, func(_ context.Context, entry archives.FileInfo) error {
			return i.entry(entry)
		})
		if err != nil {
			return fmt.Errorf("%s is damaged or incomplete: %w", name, err)
		}
		return nil
	}
	decompressor, ok := format.(archives.Decompressor)
	if !ok {
		return fmt.Errorf("%s has the format %s, which is not supported", name, format.Extension())
	}
	r, err := decompressor.OpenReader(content)
	if err != nil {
		return fmt.Errorf("%s cannot be read: %w", name, err)
	}
	defer r.Close() //nolint:errcheck // opened for reading
	return i.document(name, r)
}

// The extensions of the files in an archive that may have advisories. Other files are read-me files, keys and similar.
var (
	yamlExtensions   = []string{".yaml", ".yml"}
	plainExtensions  = append([]string{".json", ".jsonl", ".ndjson", ".xml", ".db"}, yamlExtensions...)
	packedExtensions = []string{".zip", ".tar", ".tgz", ".gz", ".zst", ".xz", ".bz2"}
)

// entry reads a file of an archive. The client sends a folder as an archive, so the file may be a dump that is an
// archive itself.
func (i *importing) entry(entry archives.FileInfo) error {
	name := strings.ToLower(path.Base(entry.NameInArchive))
	packed := !i.nested && isPacked(name)
	if !entry.Mode().IsRegular() || strings.HasPrefix(name, ".") ||
		!packed && !slices.Contains(plainExtensions, path.Ext(name)) {
		return nil
	}
	r, err := entry.Open()
	if err != nil {
		return err
	}
	defer r.Close() //nolint:errcheck // opened for reading
	if !packed {
		return i.document(entry.NameInArchive, r)
	}
	copied, err := os.CreateTemp(i.dir, "packed-") // the index of a zip file is at its end
	if err != nil {
		return err
	}
	i.nested = true
	if _, err = io.Copy(copied, r); err == nil {
		_, err = copied.Seek(0, io.SeekStart)
	}
	if err == nil {
		err = i.file(copied, entry.NameInArchive)
	}
	i.nested = false
	return errors.Join(err, copied.Close(), os.Remove(copied.Name()))
}

// isPacked reports whether a name is that of an archive or of compressed advisories. It is false for
// "changelog.txt.gz".
func isPacked(name string) bool {
	extension := path.Ext(name)
	inner := path.Ext(strings.TrimSuffix(name, extension))
	return slices.Contains(packedExtensions, extension) && !slices.Contains([]string{".txt", ".md", ".csv", ".log"}, inner)
}
