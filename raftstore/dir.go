package raftstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The content of the data directory:
//
//	lock          held by the process that uses the directory
//	node.json     whose directory it is, and its format
//	state.db      the state machine, package fsm
//	forked.json   exists if the log differs from the cluster's: fork.go
//	raft/*.wal    Raft's log
//	raft/meta.json  which of these files are the log; Raft's term and vote
type dir struct {
	path string
	lock *os.File
}

const (
	nodeFile  = "node.json"
	stateFile = "state.db"
	raftDir   = "raft"
	lockFile  = "lock"
	metaFile  = "meta.json"
)

// dirFormat is the version of the directory's format.
const dirFormat = 1

// nodeInfo is the content of node.json. Sum is the checksum of the file with an empty sum.
type nodeInfo struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
	Sum    string `json:"sum"`
}

func (n nodeInfo) encode() ([]byte, error) {
	n.Sum = ""
	data, err := json.Marshal(n)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(data)
	n.Sum = hex.EncodeToString(sum[:])
	data, err = json.Marshal(n)
	return append(data, '\n'), err
}

// openDir creates or checks the directory, and locks it.
func openDir(path, node string) (*dir, error) {
	if err := os.MkdirAll(filepath.Join(path, raftDir), 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d := &dir{path: path}
	lock, err := os.OpenFile(d.file(lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d.lock = lock
	if err := d.acquire(); err != nil {
		return nil, errors.Join(err, d.close())
	}
	if err := d.checkNode(node); err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

func (d *dir) acquire() error {
	err := unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return core.Errorf(core.CodeUnavailable, "data directory %s is in use by another process", d.path).
			WithHint("stop the other instard, or give this one a directory of its own")
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", d.file(lockFile), err)
	}
	return nil
}

func (d *dir) file(name string) string { return filepath.Join(d.path, name) }

func (d *dir) has(name string) bool {
	_, err := os.Stat(d.file(name))
	return err == nil
}

// removeLeftovers deletes the copies of a state file that a crash has left. Each is as large as the store.
func (d *dir) removeLeftovers() {
	for _, suffix := range []string{incomingSnapshot, "restore", "recover", "repair"} {
		_ = os.Remove(d.file(stateFile + "." + suffix)) // usually there is none
	}
}

// close unlocks first, because a child that another goroutine is starting shares the open file.
func (d *dir) close() error {
	_ = unix.Flock(int(d.lock.Fd()), unix.LOCK_UN) // fails only if the file is closed, which Close reports
	return d.lock.Close()
}

// checkNode reads node.json. In an empty directory it writes the file.
func (d *dir) checkNode(node string) error {
	path := d.file(nodeFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if Exists(d.path) {
			return d.damagedNode(node, fmt.Errorf("%s is missing, but %s is not empty", path, d.path))
		}
		return d.writeNode(nodeInfo{Format: dirFormat, Node: node})
	}
	if err != nil {
		return err
	}
	var info nodeInfo
	if err := json.Unmarshal(data, &info); err != nil {
		return d.damagedNode(node, fmt.Errorf("%s is damaged: %w", path, err))
	}
	if info.Format > dirFormat {
		return core.Errorf(core.CodeUnsupported, "%s: the directory is in format %d, this instard reads format %d",
			path, info.Format, dirFormat).
			WithHint("run the version of instard that wrote it, or a newer one")
	}
	if want, err := info.encode(); err != nil || !bytes.Equal(data, want) {
		return d.damagedNode(node, fmt.Errorf("%s is damaged: its checksum is wrong", path))
	}
	if info.Node != node {
		return core.Errorf(core.CodeInvalid, "%s belongs to node %q, not to %q", d.path, info.Node, node).
			WithHint("a node keeps its name: configure the name %q, or give the new node a directory of its own", info.Node)
	}
	return nil
}

// damagedNode returns the error for a node.json that cannot be used. The file has only the name of the node, but only
// an operator knows whether the directory is of this one.
func (d *dir) damagedNode(node string, cause error) error {
	content, err := nodeInfo{Format: dirFormat, Node: node}.encode()
	if err != nil {
		return err
	}
	return core.Errorf(core.CodeCorrupt, "%w", cause).
		WithHint("if this is the store of node %s, nothing is lost: run `echo '%s' >%q`, and start instard",
			node, bytes.TrimSpace(content), d.file(nodeFile))
}

func (d *dir) writeNode(info nodeInfo) error {
	data, err := info.encode()
	if err != nil {
		return err
	}
	return durable.WriteFile(d.file(nodeFile), data, 0o600)
}
