package raftstore

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/raftstore/fsm"
)

// A snapshot file is a line of text, a line of JSON (SnapshotInfo without Digest), Bytes bytes of the state file, and a
// line "sha256:…" with the digest of everything before it.
const (
	snapshotMagic  = "instar snapshot 1\n"
	maxHeaderBytes = 64 << 10
)

// SnapshotInfo describes a snapshot.
type SnapshotInfo struct {
	Head   core.TreeHead `json:"head"`
	Bytes  int64         `json:"bytes"`            // size of the state file in it
	Digest core.Digest   `json:"digest,omitempty"` // of the snapshot file up to its last line, which has this digest
	// Damage is what the check of the state has found, and no other member could repair.
	Damage core.StoreDamage `json:"damage,omitzero"`
}

// Snapshot writes a file from which Restore creates the complete store: every object and every record. It does not
// block the store. The snapshot has the state at the time of the call. It gets the check of a restore. If that finds
// damage that cannot be repaired, the snapshot is written nevertheless, and SnapshotInfo.Damage says so.
func (s *Store) Snapshot(ctx context.Context, w io.Writer) (SnapshotInfo, error) {
	info, err := s.writeSnapshot(ctx, w, true)
	if !errors.Is(err, errNewDamage) {
		return info, err
	}

	if _, err := s.Repair(ctx, nil); err != nil {
		s.config.Logger.Warn("the store was not repaired before a snapshot", "error", err)
	}
	return s.writeSnapshot(ctx, w, false)
}

// errNewDamage ends a snapshot before its first byte.
var errNewDamage = errors.New("the store has damage whose repair was not tried yet")

func (s *Store) writeSnapshot(ctx context.Context, w io.Writer, refusesNewDamage bool) (SnapshotInfo, error) {
	var info SnapshotInfo
	sum := sha256.New()
	out := &interruptible{ctx, io.MultiWriter(w, sum)}
	err := s.machine.WriteChecked(ctx, out, func(head core.TreeHead, size int64, damage fsm.Damage) error {
		info = SnapshotInfo{Head: head, Bytes: size, Damage: describe(damage)}
		if refusesNewDamage && info.Damage != s.Damage() {
			return errNewDamage
		}
		header, err := json.Marshal(info)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(out, "%s%s\n", snapshotMagic, header)
		return err
	})
	if ctx.Err() != nil {
		return info, fmt.Errorf("snapshot: %w", ctx.Err()) // bbolt does not wrap it
	}
	if err != nil {
		return info, fmt.Errorf("snapshot: %w", err)
	}
	info.Digest = core.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))
	if _, err := fmt.Fprintf(w, "%s\n", info.Digest); err != nil {
		return info, fmt.Errorf("snapshot: %w", err)
	}
	return info, nil
}

// interruptible is a writer that fails when its context has ended.
type interruptible struct {
	ctx context.Context
	w   io.Writer
}

func (i *interruptible) Write(data []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.w.Write(data)
}

// Restore replaces the content of the store by that of a snapshot. It runs on the leader, and the other nodes get the
// result. The snapshot must be of the same cluster, unless this store is empty. The cluster keeps the id in the
// snapshot and gets a higher generation, so the log continues with a new origin. Its first record has a core.Lineage
// and the additional writes, with the principal and reason in meta; Restore returns its receipt. An incomplete or
// damaged snapshot is CodeCorrupt, and changes nothing.
func (s *Store) Restore(ctx context.Context, r io.Reader, meta core.Meta, besides ...core.Op) (core.Receipt, error) {
	return s.RestoreAnd(ctx, r, meta, func(Lister) ([]core.Op, error) { return besides, nil })
}

// Lister lists the current objects of a kind, sorted by id.
type Lister interface {
	List(ctx context.Context, kind core.Kind, prefix string, at uint64) ([]core.Object, error)
}

// RestoreAnd is Restore with additional writes that depend on the content of the snapshot.
func (s *Store) RestoreAnd(
	ctx context.Context, r io.Reader, meta core.Meta, besides func(then Lister) ([]core.Op, error),
) (core.Receipt, error) {
	return s.RestoreOver(ctx, r, meta, func() bool { return s.Seq() == 0 }, besides)
}

// RestoreOver is RestoreAnd that also accepts the snapshot of another cluster if isEmpty, which it calls when it has
// read the snapshot, reports that this store has nothing of value.
func (s *Store) RestoreOver(
	ctx context.Context, r io.Reader, meta core.Meta, isEmpty func() bool, besides func(then Lister) ([]core.Op, error),
) (core.Receipt, error) {
	return s.RestoreWith(ctx, r, meta, RestoreOptions{IsEmpty: isEmpty, Besides: besides})
}

// RestoreOptions are the options of RestoreWith. IsEmpty and Besides are required; see RestoreOver.
type RestoreOptions struct {
	IsEmpty func() bool
	Besides func(then Lister) ([]core.Op, error)
	// AcceptDamage restores a snapshot with damaged records, if all current objects are intact. Those records become
	// holes of the log.
	AcceptDamage bool
	// UsedGeneration is a generation that the snapshot's cluster has had on this machine. The new one is higher.
	UsedGeneration uint64
}

// RestoreWith is RestoreOver with more options.
func (s *Store) RestoreWith(
	ctx context.Context, r io.Reader, meta core.Meta, options RestoreOptions,
) (core.Receipt, error) {
	if !s.IsLeader() {
		return core.Receipt{}, s.notLeader()
	}

	// A second restore must not replace the file between its check and its installation.
	if !s.restoreMu.TryLock() {
		return core.Receipt{}, core.Errorf(core.CodeUnavailable, "node %q is being restored", s.config.Node)
	}
	defer s.restoreMu.Unlock()

	incoming, digest, err := receive(ctx, r, s.dir.file(stateFile+".restore"))
	if err != nil {
		return core.Receipt{}, err
	}
	defer incoming.Remove() //nolint:errcheck // the next one replaces it

	accepted, err := admit(ctx, incoming, options.AcceptDamage, append(s.peers(), s.machine.RawRecords)...)
	if err != nil {
		return core.Receipt{}, err
	}
	if accepted != "" {
		meta.Reason = strings.TrimPrefix(meta.Reason+"; a loss is accepted: "+accepted, "; ")
	}
	if err := s.checkFormatOf(incoming); err != nil {
		return core.Receipt{}, err
	}

	identity, err := s.identityAfter(incoming, options.IsEmpty)
	if err != nil {
		return core.Receipt{}, err
	}
	identity.Generation = max(identity.Generation, options.UsedGeneration+1)
	also, err := options.Besides(incoming)
	if err != nil {
		return core.Receipt{}, err
	}
	err = incoming.Rename(identity, func(old core.TreeHead, lastTime int64) ([]byte, error) {
		return s.lineage(identity, old, digest, lastTime, meta, also)
	})
	if err != nil {
		return core.Receipt{}, err
	}
	err = s.install(incoming)
	if err != nil && s.Origin() == identity.Origin() {
		err = s.confirmRestore(ctx, identity.Origin(), err)
	}
	if err != nil {
		return core.Receipt{}, err
	}
	return s.lineageReceipt(ctx, identity)
}

// CheckSnapshot returns the error with which an empty store would refuse a snapshot. It needs space for the state in
// dir.
func CheckSnapshot(ctx context.Context, dir string, r io.Reader, acceptDamage bool) error {
	incoming, _, err := receive(ctx, r, filepath.Join(dir, stateFile+".restore"))
	if err != nil {
		return err
	}
	defer incoming.Remove() //nolint:errcheck // the next one replaces it
	_, err = admit(ctx, incoming, acceptDamage)
	return err
}

// admit verifies the state of a snapshot, and repairs it as far as the sources can. It names the damage that it
// has accepted.
func admit(ctx context.Context, incoming *fsm.Incoming, acceptDamage bool, sources ...fsm.Source) (string, error) {
	damage, err := mendReceived(ctx, incoming, sources...)
	switch {
	case err != nil, damage.Err() == nil:
		return "", err
	case acceptDamage:
		return damage.String(), incoming.AcceptDamage()
	}
	return "", core.Errorf(core.CodeCorrupt, "the history in the snapshot is damaged: %s", damage).
		WithHint("its current state is intact. To restore it with a hole in the audit log, add -accept-damage")
}

// checkFormatOf refuses a file that a member could not open.
func (s *Store) checkFormatOf(incoming *fsm.Incoming) error {
	format, err := incoming.Format()
	if err != nil || format < fsm.FormatPacked {
		return err
	}
	return s.checkPackedFormat()
}

// receive writes the state of a snapshot file to path, and checks its digest.
func receive(ctx context.Context, r io.Reader, path string) (*fsm.Incoming, core.Digest, error) {
	in := bufio.NewReaderSize(r, maxHeaderBytes)
	var info SnapshotInfo
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(in, magic); err != nil || string(magic) != snapshotMagic {
		return nil, "", core.Errorf(core.CodeCorrupt, "this is not a snapshot of instar: it does not begin with %q",
			snapshotMagic[:len(snapshotMagic)-1])
	}
	header, err := in.ReadSlice('\n')
	if err != nil || json.Unmarshal(header, &info) != nil || info.Bytes <= 0 {
		return nil, "", core.Errorf(core.CodeCorrupt, "the snapshot's header is damaged")
	}
	incoming, err := fsm.NewIncoming(path)
	if err != nil {
		return nil, "", fmt.Errorf("restore: %w", err)
	}
	sum := sha256.New()
	sum.Write(magic)
	sum.Write(header)
	if _, err := io.CopyN(io.MultiWriter(&interruptible{ctx, incoming}, sum), in, info.Bytes); err != nil {
		if errors.Is(err, io.EOF) {
			err = core.Errorf(core.CodeCorrupt, "the snapshot is cut off")
		}
		return nil, "", errors.Join(fmt.Errorf("restore: %w", err), incoming.Abort())
	}
	digest := core.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))
	trailer, err := io.ReadAll(io.LimitReader(in, 256))
	if err != nil || !bytes.Equal(trailer, []byte(digest+"\n")) {
		err := core.Errorf(core.CodeCorrupt,
			"the snapshot is damaged: its content has the digest %s, but its last line has %.80q", digest, trailer)
		return nil, "", errors.Join(err, incoming.Abort())
	}
	return incoming, digest, nil
}

// identityAfter returns the identity with which the restored log continues.
func (s *Store) identityAfter(incoming *fsm.Incoming, isEmpty func() bool) (fsm.Identity, error) {
	identity, _, err := incoming.Head()
	if err != nil {
		return identity, err
	}
	if identity.ID == "" {
		return identity, core.Errorf(core.CodeInvalid, "the snapshot is of a store that never belonged to a cluster")
	}
	now := s.machine.Identity()
	if now.ID != identity.ID && !isEmpty() {
		return identity, core.Errorf(core.CodeConflict,
			"the snapshot is of cluster %s/%s, this store is of %s/%s and has %d records",
			identity.Cluster, identity.ID, now.Cluster, now.ID, s.Seq()).
			WithHint("restore it on a node that has no cluster yet, or choose a snapshot of this cluster")
	}

	// A running cluster never uses a generation twice, and its members may not know branches.
	if now.ID == identity.ID {
		identity.Generation = max(identity.Generation, now.Generation)
		identity.Branch = now.Branch
	} else {
		identity.Branch = newBranch()
	}
	identity.Generation++
	return identity, nil
}

// lineage creates the first record after a restore.
func (s *Store) lineage(
	identity fsm.Identity, old core.TreeHead, digest core.Digest, lastTime int64, meta core.Meta, besides []core.Op,
) ([]byte, error) {
	value, err := json.Marshal(core.Lineage{
		Format: core.Format, Origin: identity.Origin(), Previous: old, Snapshot: digest,
	})
	if err != nil {
		return nil, err
	}
	meta.Time = notBefore(s.config.Now(), lastTime)
	if meta.Origin == "" {
		meta.Origin = s.config.Node
	}
	ops := append([]core.Op{{Kind: core.KindLineage, ID: identity.Origin(), Value: value}}, besides...)
	txn := core.Txn{Meta: meta, Ops: ops}
	if err := audit.Check(&txn); err != nil {
		return nil, err
	}
	return audit.Encode(txn)
}

// install passes the prepared file to Raft, which installs it on all nodes.
func (s *Store) install(incoming *fsm.Incoming) error {
	file, err := os.Open(incoming.Path())
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	stat, err := file.Stat()
	if err != nil {
		return err
	}
	// Waiting transactions have earlier times than the lineage record, but would be committed after it.
	busy := core.Errorf(core.CodeUnavailable, "node %q is being restored", s.config.Node)
	busy.RetryAfter = time.Second
	s.queue.pause(busy)
	defer func() { s.queue.resume(s.machine.Position().Time) }()
	s.isInstalling.Store(true)
	defer s.isInstalling.Store(false)
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Size: stat.Size()}
	if err := s.raft.Restore(meta, checkedFile{file, incoming, stat.Size()}, 0); err != nil {
		return core.Errorf(core.CodeTimeout, "restore: it is not known whether the snapshot is in place: %w", err).
			WithHint("look at the store's origin: a restored store has a higher generation")
	}
	return nil
}

const (
	// confirmLimit is the time for which a restore waits for its outcome after its node has lost the leadership.
	confirmLimit = 2 * time.Minute
	confirmPause = 100 * time.Millisecond
)

// confirmRestore finds the outcome of a restore that this node has installed, but has not committed as the leader. It
// has taken effect when this node applies a later entry to the restored state, because a leader has committed that
// entry after it. The result is unknown if that cannot be decided in time.
func (s *Store) confirmRestore(ctx context.Context, origin string, unknown error) error {
	ctx, cancel := context.WithTimeout(ctx, confirmLimit)
	defer cancel()
	installed := s.raft.AppliedIndex()
	for {
		_, _ = s.ReadIndex(ctx) // only so that a leader commits an entry
		applied := s.raft.AppliedIndex()
		switch {
		case s.Origin() != origin:
			return core.Errorf(core.CodeConflict,
				"the restore has not taken effect: another node became the leader before it got the snapshot").
				WithHint("repeat it on the new leader")
		case applied > installed:
			return nil
		}
		select {
		case <-time.After(confirmPause):
		case <-ctx.Done():
			return unknown
		case <-s.stopping.Done():
			return unknown
		}
	}
}

// lineageReceipt returns the receipt for the record of the restore.
func (s *Store) lineageReceipt(ctx context.Context, identity fsm.Identity) (core.Receipt, error) {
	object, err := s.Get(ctx, core.KindLineage, identity.Origin(), 0)
	if err != nil {
		return core.Receipt{}, err
	}
	record, err := s.Record(ctx, object.Seq)
	return core.Receipt{Origin: identity.Origin(), Seq: object.Seq, LeafHash: record.LeafHash}, err
}
