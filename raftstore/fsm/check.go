package fsm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// advice is the hint of every error for a damaged file.
const advice = "restart instard: it checks its store, and names the way out that loses least"

// guard runs work. It converts panics and faults, also of bbolt, into an error for the file at path. bbolt does not
// check its pages: it panics on a damaged one, and a page after the end of a truncated file causes a fault.
func guard(path string, work func() error) error { return explain(path, catch(work)) }

// catch is guard without the name of the file.
func catch(work func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = damaged("%v", p)
		}
	}()
	return work()
}

func explain(path string, err error) error {
	var known *core.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return core.Errorf(core.CodeUnavailable, "%s is in use by another process", path)
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum),
		errors.Is(err, bolterrors.ErrVersionMismatch),
		errors.Is(err, bolterrors.ErrInvalidMapping), errors.Is(err, bolterrors.ErrDatabaseNotOpen):
		return damaged("%s is damaged: %w", path, err).WithHint(advice)
	case errors.As(err, &known) && known.Code == core.CodeCorrupt:
		return damaged("%s is damaged: %w", path, err).WithHint("%s", cmp.Or(known.Hint, advice))
	case errors.As(err, &known):
		return core.Errorf(known.Code, "%s: %w", path, err).WithHint("%s", known.Hint)
	}
	return fmt.Errorf("%s: %w", path, err)
}

// checkFile verifies the file at path without changing it: all of it, or what verifyQuickly does.
func checkFile(path string, all bool) error {
	return accessClosed(context.Background(), path, true, func(a access) error {
		if !all {
			return a.read(verifyQuickly)
		}
		damage, err := newReplay(a).run()
		return cmp.Or(err, damage.Err())
	})
}

func checkBuckets(tx *bolt.Tx) error {
	for _, name := range buckets {
		if tx.Bucket(name) == nil {
			return damaged("bucket %s is missing", name)
		}
	}
	return nil
}

func verifyState(v *view) error {
	if _, err := readConfiguration(v.tx); err != nil {
		return err
	}

	state := v.tx.Bucket(bucketState)
	switch {
	case v.position.ConfigIndex > 0 && state.Get(keyConfiguration) == nil:
		return damaged("bucket state: the configuration is missing")
	case v.position.Seq > 0 && state.Get(keyIdentity) == nil:
		return damaged("bucket state: the identity is missing")
	case !bytes.Equal(state.Get(keyPosition), v.position.encode(formatOf(v.tx))):
		return damaged("bucket %s does not match the format of the file", bucketBlocks)
	}
	return nil
}

// quickRecords is the number of the newest records that verifyQuickly checks.
const quickRecords = 10_000

// verifyQuickly checks what a start needs: the root, the current objects, and the newest records. Its time does not
// depend on the length of the log.
func verifyQuickly(v *view) error {
	if err := verifyState(v); err != nil {
		return err
	}
	p := v.position
	root, err := audit.RootAt(v.node, p.Seq)
	if err != nil {
		return err
	}
	if root != p.Root {
		return damaged("the root of the tree is %s, but the position has %s", root, p.Root)
	}

	holes := readHoles(v.tx)
	for seq := p.Seq - min(p.Seq, quickRecords, p.Window) + 1; seq <= p.Seq; seq++ {
		if v.fileRecord(seq).raw == nil && !holes.has(seq) {
			return damaged("record %d does not have the hash that the tree has for it", seq)
		}
	}
	return verifyObjects(v)
}

// verifyObjects checks that bucket history confirms each current object, and that its record is intact.
func verifyObjects(v *view) error {
	count, history := uint64(0), v.tx.Bucket(bucketHistory).Cursor()
	c := v.tx.Bucket(bucketObjects).Cursor()
	for key, value := c.First(); key != nil; key, value = c.Next() {
		count++
		p, err := version(history, key, v.position.Seq)
		if err != nil {
			return err
		}
		if !bytes.Equal(value, p.object()) {
			return damaged("object %s does not match its history", objectName(string(key)))
		}
		if _, err := v.record(p.seq); err != nil {
			return damaged("record %d with the current version of %s cannot be read", p.seq, objectName(string(key)))
		}
	}

	if count != v.position.Objects {
		return damaged("the file has %d objects, but the position has %d", count, v.position.Objects)
	}
	return nil
}
