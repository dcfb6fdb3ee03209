package uploads

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
)

// makeRoom frees size bytes for a piece of a service. The caller holds the lock.
func (s *Store) makeRoom(service string, size int64) error {
	fits := func() bool { return s.used+size <= s.limit }
	if fits() {
		return nil
	}
	if err := s.collect(s.limit - max(size, s.limit/10)); err != nil { // also for the next pieces
		return diskError(err)
	}

	// One huge upload, which its client may have given up, must not block the small ones.
	isSmall := s.usedBy[service]+size <= s.limit/10
	for other, used := range s.usedBy {
		isHuge := used > s.limit/2
		if isSmall && isHuge && !fits() {
			return s.discard(other)
		}
	}

	if fits() {
		return nil
	}
	return core.Errorf(core.CodeTooLarge, "the uploads of the last %.0f minutes exceed the leader's limit of %d bytes",
		activeFor.Minutes(), s.limit).WithHint("%s", s.hintLimit())
}

// discard removes the pieces of a service. Its client still has the source, and sends again what it needs. The caller
// holds the lock.
func (s *Store) discard(service string) error {
	if err := errors.Join(os.RemoveAll(filepath.Join(s.dir, piecesDir, service)), s.collect(s.limit)); err != nil {
		return diskError(err)
	}
	return nil
}
