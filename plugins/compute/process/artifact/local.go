package artifact

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/instarhq/instar/plugins/compute/process/pack"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/nodefile"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// local is a file or a directory of this node.
type local struct {
	path   string
	limits Limits
	rule   sdk.SourceRule
}

// findLocal detects whether a path is a file or a directory.
func findLocal(l local) (source, error) {
	found, err := l.open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = found.Close() }() // nothing is read yet
	info, err := found.Stat()
	if err != nil {
		return nil, sourceError(l.path, err)
	}
	if info.IsDir() {
		return directory{l}, nil
	}
	if strings.HasSuffix(l.path, ".zip") {
		return nil, refuse("%s: zip is not supported: use tar, tar.gz, tar.zst, a directory or a single program", l.path)
	}
	return file{l}, nil
}

// opened is an open source with the reader that checks the files below it.
type opened struct {
	*os.File
	place  string
	reader *nodefile.Reader
}

// open opens the source if the rule and the target's configuration allow it. Package nodefile ensures that the checked
// file is the opened one.
func (l local) open() (*opened, error) {
	restricted := len(l.limits.Sources) > 0
	reader, err := nodefile.NewReader(nodefile.Rule{Private: l.rule.Private, Public: l.rule.Public && !restricted})
	if err != nil {
		return nil, sourceError(l.path, err)
	}
	found, place, err := reader.Open(l.path)
	if err != nil && !l.limits.mayContain(l.path) {
		// Do not reveal whether a forbidden file exists.
		return nil, l.limits.notAllowed(l.path, filepath.Dir(l.path))
	}
	if err != nil {
		return nil, sourceError(l.path, err)
	}
	if !l.limits.allowsPath(place) {
		return nil, errors.Join(l.limits.notAllowed(l.path, filepath.Dir(l.path)), found.Close())
	}
	return &opened{found, place, reader}, nil
}

// sourceError adds a code to an error of reading a local source.
func sourceError(path string, err error) error {
	var forbidden *nodefile.ForbiddenError
	switch {
	case errors.As(err, &forbidden) && forbidden.Private:
		return refuse("%s is in instard's data directory, which cannot be deployed", path)
	case errors.As(err, &forbidden):
		return refuse("only an administrator at the node's socket can deploy %s, because %w: let all users read it "+
			"(chmod o+rX); or, to allow only listed sources, %s",
			path, forbidden, setting.Allow("artifact_sources", filepath.Dir(path)))
	case errors.Is(err, nodefile.ErrNotFile):
		return refuse("%s is not a file or directory", path)
	case errors.Is(err, fs.ErrNotExist):
		return sdk.NotFound("artifact source %s does not exist on this node", path)
	case errors.Is(err, fs.ErrPermission):
		return refuse("the driver cannot read %s: %w", path, err)
	}
	return fmt.Errorf("artifact source %s: %w", path, err)
}

// file is an archive or a single program on this node.
type file struct{ local }

func (f file) isLocal() bool { return true }

func (f file) stream(ctx context.Context, w io.Writer, progress Progress) error {
	in, err := f.open()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // only read
	info, err := in.Stat()
	if err != nil {
		return sourceError(f.path, err)
	}
	if !info.Mode().IsRegular() {
		return pack.Changing(f.path, errors.New("it is not a file any more"))
	}
	return copyLimited(ctx, w, in, info.Size(), f.limits, progress)
}
