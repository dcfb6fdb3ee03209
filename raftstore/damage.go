package raftstore

import (
	"path/filepath"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/raftstore/fsm"
)

// restoreHint is the hint for a damaged directory. The caller of Open knows more, and can give a better one.
const restoreHint = "move only the directory of the store aside. A member of a cluster then gets the store from its " +
	"leader, and a single node needs a snapshot"

// DamageError is in the error of Open if the state file or Raft's log cannot be used. It says what is left.
type DamageError struct {
	Err error // has CodeCorrupt
	// Records is the number of records in the state file, and Time the time of the last one; 0: that file is lost.
	// Otherwise Recover can continue from it, once the folder raft is moved aside.
	Records uint64
	Time    time.Time
}

// Error implements error.
func (e *DamageError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *DamageError) Unwrap() error { return e.Err }

// withRemains adds the position of the intact state file to an error about damage.
func withRemains(err error, intact fsm.Position) error {
	if core.CodeOf(err) != core.CodeCorrupt {
		return err
	}
	return &DamageError{Err: err, Records: intact.Seq, Time: time.Unix(0, intact.Time)}
}

// Exists reports whether a directory has a store, or what Open rebuilds one from.
func Exists(path string) bool {
	d := &dir{path: path}
	return d.has(stateFile) || d.has(filepath.Join(raftDir, metaFile))
}

// LacksLog reports whether a directory has a state file without Raft's log. Only Recover opens that.
func LacksLog(path string) bool {
	d := &dir{path: path}
	return d.has(stateFile) && !d.has(filepath.Join(raftDir, metaFile))
}

// CanRebuild reports whether Raft's log in a directory still begins with its first entry. Then nothing is lost with the
// state file, because Open rebuilds a missing one.
func CanRebuild(path string) bool {
	meta, err := openLogMeta(filepath.Join(path, raftDir, metaFile), false)
	if err != nil {
		return false
	}
	segments := meta.content.State.Segments
	return len(segments) > 0 && segments[0].MinIndex == 1
}
