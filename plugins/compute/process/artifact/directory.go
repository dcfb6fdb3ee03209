package artifact

import (
	"context"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/instarhq/instar/plugins/compute/process/pack"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// directory is a source that is stored as a canonical tar file: sorted entries, with only the metadata that a tree
// keeps (kind, name, executable or not, target of a link). So the digest of a directory is that of its tar file, and
// does not depend on owners or times.
type directory struct{ local }

func (d directory) isLocal() bool { return true }

func (d directory) stream(ctx context.Context, w io.Writer, progress Progress) error {
	// With os.Root, links that change during the walk cannot lead out of the directory.
	top, err := d.open()
	if err != nil {
		return err
	}
	defer func() { _ = top.Close() }() // only read
	root, err := nodefile.Root(top.File)
	if err != nil {
		return sourceError(d.path, err)
	}
	defer func() { _ = root.Close() }()
	folder := pack.Folder{
		Path: d.path, MaxBytes: d.limits.Bytes, Progress: progress, Explain: sourceError,
		Check: func(name string, info fs.FileInfo) error {
			return top.reader.Check(filepath.Join(top.place, name), info)
		},
	}
	if err := folder.Write(ctx, root, w); err != nil {
		return err
	}

	// Write has checked that the caller may see these names.
	warning, err := folder.PrivateWarning(ctx, root)
	if warning != "" {
		sdk.Warn(ctx, "%s", warning)
	}
	return err
}
