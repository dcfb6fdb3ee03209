package artifacts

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
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Documents are files that the cluster needs and that are too large for its log: the contents of SBOMs, and
// advisories. They are identified by their digest. Every voter has all documents to which the state refers, so that the
// next leader has them. Other nodes have those that were added there. Documents are transferred like artifacts, between
// nodes and in snapshots with artifacts.

// documents is the driver name of documents in transfers. No driver has this name.
const documents = "instar-documents"

// keepDocument is the time for which a document stays without a reference in the state, because a new document is
// stored before its reference.
const keepDocument = time.Hour

// referred returns the documents to which the state refers.
func referred(r state.Reader) map[core.Digest]bool {
	all := map[core.Digest]bool{}
	for _, b := range state.SBOMs.All(r) {
		all[b.Document] = true
	}
	for _, a := range state.Advisories.All(r) {
		all[a.Digest] = true
	}
	delete(all, "")
	return all
}

// AddDocument stores a document on this node. The state must refer to it within an hour.
func (x *Exchange) AddDocument(ctx context.Context, content io.Reader) (digest core.Digest, size int64, err error) {
	root := filepath.Join(x.DataDir, keptDir)
	dir := filepath.Join(root, documents)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", 0, err
	}
	ctx, done := scanner.WithRoom(ctx, dir)
	defer done()
	temp, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = os.Remove(temp.Name()) }() // does not exist any more after a success
	sum := sha256.New()
	size, err = io.Copy(io.MultiWriter(temp, sum), &whileRunning{content, ctx})
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return "", 0, err
	}
	digest = core.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))
	path := filepath.Join(dir, hex.EncodeToString(sum.Sum(nil)))
	if err := durable.Rename(temp.Name(), path); err != nil {
		return "", 0, err
	}
	if err := syncDirs(root, x.DataDir); err != nil {
		return "", 0, err
	}
	x.mu.Lock()
	x.kept[artifactKey{documents, digest}] = path
	x.mu.Unlock()
	return digest, size, nil
}

// whileRunning is a reader that fails when its context has ended.
type whileRunning struct {
	r   io.Reader
	ctx context.Context //nolint:containedctx // used only for one call
}

// Read implements io.Reader.
func (w *whileRunning) Read(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.r.Read(p)
}

// OpenDocument opens a document. If this node does not have it, it is fetched from another node. CodeNotFound: all
// nodes have answered, and none has it.
func (x *Exchange) OpenDocument(ctx context.Context, digest core.Digest) (*os.File, error) {
	key := artifactKey{documents, digest}
	if err := key.check(); err != nil {
		return nil, err
	}
	if file, err := x.openKept(key); err == nil {
		return file, nil
	}
	err := x.fromOthers(ctx, key, func(r io.Reader) error {
		got, _, err := x.AddDocument(ctx, r)
		if err == nil && got != digest {
			err = sdk.Unavailable(0, "it has sent the document %s for %s", got, digest)
		}
		return err
	})
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return nil, core.Errorf(core.CodeNotFound, "no node has the document %s", digest)
	}
	if err != nil {
		return nil, core.Errorf(core.CodeUnavailable, "document %s: %w", digest, err)
	}
	return x.openKept(key)
}

// HasDocument reports whether this node has a document.
func (x *Exchange) HasDocument(digest core.Digest) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, has := x.kept[artifactKey{documents, digest}]
	return has
}

// KeepDocuments fetches the documents that a voter lacks, and deletes unreferenced ones.
func (x *Exchange) KeepDocuments(ctx context.Context) error {
	watch := x.State.Watch(core.KindBill, core.KindAdvisories, core.KindMember)
	defer watch.Stop()
	again := retry.Backoff{First: time.Second, Most: time.Minute}
	for dropped := time.Now(); ; {
		pause := keepDocument / 4
		if time.Since(dropped) >= pause && x.canDelete(ctx) {
			dropped = time.Now()
			x.dropDocuments(dropped)
		}
		if x.fetchDocuments(ctx) {
			again.Reset()
		} else {
			pause = again.Next()
		}
		if err := watch.WaitAny(ctx, pause); err != nil {
			return err
		}
	}
}

// fetchDocuments reports whether this node has all its documents then.
func (x *Exchange) fetchDocuments(ctx context.Context) bool {
	view := x.State.View()
	if m, joined := state.Members.Get(view, x.Node); !joined || m.Role != core.RoleVoter || m.State == core.MemberRemoved {
		return true
	}
	complete := true
	for digest := range referred(view) {
		if x.HasDocument(digest) || ctx.Err() != nil {
			continue
		}
		file, err := x.OpenDocument(ctx, digest)
		if err != nil {
			complete = false
			x.log.Debug("a document is not here yet", "document", digest, "error", err)
			continue
		}
		_ = file.Close() // only opened
	}
	return complete
}

func (x *Exchange) dropDocuments(now time.Time) {
	needed, err := x.retainedDigests(documents, now)
	if err != nil {
		x.log.Warn("cannot prune documents", "error", err)
		return
	}
	slices.Sort(needed)

	x.mu.Lock()
	defer x.mu.Unlock()
	for key, path := range x.kept {
		if _, isNeeded := slices.BinarySearch(needed, string(key.digest)); key.driver != documents || isNeeded {
			continue
		}
		info, err := os.Stat(path)
		if err == nil && now.Sub(info.ModTime()) < keepDocument {
			continue
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			x.log.Warn("a document that is not needed any more cannot be removed", "path", path, "error", err)
			continue
		}
		delete(x.kept, key)
	}
}
