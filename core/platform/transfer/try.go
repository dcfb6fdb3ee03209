package transfer

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// Try copies a small temporary directory, with this process as source and target. It finds an rsync that passes Check,
// but does not work.
func Try(ctx context.Context) error {
	root, err := os.MkdirTemp("", "instar-rsync-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(root) }()

	const name, content = "file", "content"
	from, to := filepath.Join(root, "from"), filepath.Join(root, "to")
	if err := os.Mkdir(from, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(from, name), []byte(content), 0o600); err != nil {
		return err
	}

	var servers sync.WaitGroup
	defer servers.Wait()
	dial := func(ctx context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		servers.Go(func() { _ = Serve(ctx, far, from) }) // Pull fails, too
		return near, nil
	}
	if _, err := Pull(ctx, dial, to, volumedir.Mark{}, nil); err != nil {
		return err
	}

	if copied, _ := os.ReadFile(filepath.Join(to, name)); string(copied) != content {
		return errors.New("rsync has reported success, but has not copied the file")
	}
	return nil
}
