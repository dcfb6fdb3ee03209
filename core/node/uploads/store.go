// Package uploads receives files from clients in pieces, and joins them for a driver. The pieces are only a cache: they
// let a client continue an upload, and send only the changed parts of a new version.
//
// Each service has its own pieces, so a caller cannot use or detect those of another service.
package uploads

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/setting"
)

const (
	// keepFor is how long a piece stays after its last use.
	keepFor = 7 * 24 * time.Hour
	// activeFor is how long after its last use a piece is not removed to make room. Its upload may be in progress.
	activeFor = 15 * time.Minute
	// minCharge is what a small piece counts towards the limit: a block of the disk.
	minCharge = 4096

	piecesDir = "pieces" // has SERVICE/HEX; the modification time is that of the last use
	joinedDir = "joined" // has files that a driver is reading
)

// Store has the pieces of one node. It is safe for concurrent use.
type Store struct {
	dir   string
	limit int64 // of all pieces together, and of one file

	mu     sync.Mutex // held while pieces are added or removed
	used   int64
	usedBy map[string]int64 // by service, after the last collect
}

// Open opens the store in a directory, which is created with the first piece. A limit of 0 refuses all uploads.
func Open(dir string, limit int64) (*Store, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir, limit: limit}
	return s, errors.Join(os.RemoveAll(filepath.Join(dir, joinedDir)), s.collect(limit))
}

// Run removes old pieces until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	for retry.Pause(ctx, time.Hour) == nil {
		s.mu.Lock()
		_ = s.collect(s.limit) // Put reports the error if it needs the room
		s.mu.Unlock()
	}
	return ctx.Err()
}

// path returns the file of a piece. Both names come from the client.
func (s *Store) path(service string, piece core.Digest) (string, error) {
	if s.limit == 0 {
		return "", core.Errorf(core.CodeUnsupported, "the leader accepts no uploads: its max_upload_bytes is 0").
			WithHint("use a URL, a registry, or a path on the nodes; or %s", s.raiseLimit())
	}
	if err := core.CheckName("service", service); err != nil {
		return "", err
	}
	d := digest.Digest(piece)
	if d.Validate() != nil || d.Algorithm() != digest.SHA256 {
		return "", core.Errorf(core.CodeInvalid, "%.80q is not the SHA-256 digest of a piece", piece)
	}
	return filepath.Join(s.dir, piecesDir, service, d.Encoded()), nil
}

// Missing returns the pieces that the store lacks. The others count as used.
func (s *Store) Missing(service string, pieces []core.Digest) ([]core.Digest, error) {
	missing, now := []core.Digest{}, time.Now()
	for _, piece := range pieces {
		path, err := s.path(service, piece)
		if err != nil {
			return nil, err
		}
		if os.Chtimes(path, now, now) != nil {
			missing = append(missing, piece)
		}
	}
	return missing, nil
}

// Put stores a piece. It does not sync the file, because Join verifies every piece.
func (s *Store) Put(service string, piece core.Digest, data []byte) error {
	path, err := s.path(service, piece)
	if err != nil {
		return err
	}
	if got := core.DigestBytes(data); got != piece {
		return core.Errorf(core.CodeInvalid, "piece %s is damaged: its content has the digest %s", piece, got)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	size := max(int64(len(data)), minCharge)

	// An upload that does not fit cannot be completed, so its pieces must not take the room of others.
	if err := s.makeRoom(service, size); err != nil {
		return cmp.Or(s.discard(service), err)
	}
	if err := writePiece(path, data); err != nil {
		return cmp.Or(s.discard(service), diskError(err))
	}
	s.used += size
	return nil
}

func (s *Store) hintLimit() string { return "leave out files with .instarignore, or " + s.raiseLimit() }

func (s *Store) raiseLimit() string {
	return setting.InBlock("api", "max_upload_bytes", max(2*s.limit, 10<<30))
}

func writePiece(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := scanner.CheckRoom(filepath.Dir(path)); err != nil {
		return err
	}
	temp := path + ".new"
	if err := os.WriteFile(temp, data, 0o600); err != nil {
		return errors.Join(err, os.RemoveAll(temp))
	}
	return os.Rename(temp, path)
}

func diskError(err error) error {
	return core.Errorf(core.CodeUnavailable, "the leader cannot store the upload: %w", err).
		WithHint("check the disk of its data directory")
}

// collect removes expired pieces, and then the least recently used ones until at most goal bytes are left.
func (s *Store) collect(goal int64) error {
	type stored struct {
		path string
		size int64
		used time.Time
	}
	var all []stored
	var total int64
	err := filepath.WalkDir(filepath.Join(s.dir, piecesDir), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size := max(info.Size(), minCharge)
			all, total = append(all, stored{path, size, info.ModTime()}), total+size
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.used, s.usedBy = total, map[string]int64{}
	slices.SortFunc(all, func(a, b stored) int { return a.used.Compare(b.used) })
	for _, piece := range all {
		if age := time.Since(piece.used); age < activeFor || age < keepFor && s.used <= goal {
			s.usedBy[filepath.Base(filepath.Dir(piece.path))] += piece.size
			continue
		}
		if err := os.Remove(piece.path); err != nil {
			return err
		}
		_ = os.Remove(filepath.Dir(piece.path)) // fails unless it was the service's last piece
		s.used -= piece.size
	}
	return nil
}
