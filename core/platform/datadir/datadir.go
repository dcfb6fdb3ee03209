// Package datadir manages a node's data directory: its files, its lock, and a record of the node that is readable
// without the store.
package datadir

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Dir is a data directory that this process holds. "Files on disk" in docs/operation/operating.md lists what is in it.
type Dir struct {
	path string
	lock *os.File
}

// Path is where the directory is.
func (d *Dir) Path() string { return d.path }

// File is the path of something in the directory.
func (d *Dir) File(name string) string { return filepath.Join(d.path, name) }

// Open takes the directory's lock. With create it makes both if needed; without, a directory that
// no daemon has used is fs.ErrNotExist, and the disk may be full or read-only.
func Open(path string, create bool) (*Dir, error) {
	if create {
		if err := os.MkdirAll(path, 0o700); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
	}
	d := &Dir{path: path}
	lock, err := lockfile.OpenToLock(d.File("instard.lock"), create)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		holder, _ := io.ReadAll(io.LimitReader(lock, 32)) // best effort: only the message is poorer without
		_ = lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, core.Errorf(core.CodeUnavailable, "an instard with pid %s runs on %s already",
				orUnknown(string(holder)), path).
				WithHint("stop it first, or use another data directory")
		}
		return nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if err := writeHolder(lock); err != nil && create {
		_ = lock.Close()
		return nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	d.lock = lock
	return d, nil
}

func writeHolder(lock *os.File) error {
	n, err := fmt.Fprintf(lock, "%d\n", os.Getpid()) // over the old text, which needs no new block
	if err != nil {
		return err
	}
	return lock.Truncate(int64(n))
}

func orUnknown(pid string) string {
	pid = strings.TrimSpace(pid)
	if pid != "" {
		return pid
	}
	return "unknown"
}

// Close unlocks the directory. The file stays: if it were deleted, two daemons could lock two different files.
func (d *Dir) Close() error { return lockfile.Release(d.lock) }

// Node is node.json.
type Node struct {
	Format     int      `json:"format"`
	Node       string   `json:"node"`
	Cluster    string   `json:"cluster"` // the id
	Generation uint64   `json:"generation"`
	PluginDirs []string `json:"plugin_dirs"`
	Targets    []Target `json:"targets"`

	Pins []nodesettings.Pin `json:"pins,omitempty"`
}

// Target is a driver that runs for the node.
type Target struct {
	Kind   core.DriverKind `json:"kind"`
	Driver string          `json:"driver"`
	Name   string          `json:"name"`
	Config json.RawMessage `json:"config,omitempty"`
}

const nodeFile = "node.json"

// Streams is the directory of the credentials for receivers of the audit log. Operators fill it.
const Streams = "streams"

// Scratch is the directory for creating, testing and receiving snapshots. It is deleted at each start.
const Scratch = "tmp"

// Advisories returns the directory of the scanner's databases.
const Advisories = "advisories"

// Certificates is the name that the certificates of routes are kept under, in memory: see agent.Certificates.
const Certificates = "certificates"

// Uploads is the directory of the pieces that clients have uploaded.
const Uploads = "uploads"

// ResticCache is the directory of restic's cache.
const ResticCache = "restic"

// Freezes is the directory with a lease for each instance that is frozen for a snapshot.
const Freezes = "freezes"

// Fences is the directory with a lease for each instance that must end if the node loses the quorum.
const Fences = "fences"

// Output is the directory of the last lines of destroyed instances.
const Output = "output"

// Links is the file with the addresses of the node's links.
const Links = "links.json"

// NodeFile returns the path of node.json. With it, the directory has had a cluster.
func (d *Dir) NodeFile() string { return d.File(nodeFile) }

// WriteNode replaces node.json.
func (d *Dir) WriteNode(r *Node) error {
	r.Format = core.Format
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("%s: %w", nodeFile, err)
	}
	return d.Replace(nodeFile, append(data, '\n'), 0o600)
}

// ReadNode reads node.json; fs.ErrNotExist if no daemon ever got as far as starting drivers.
func (d *Dir) ReadNode() (*Node, error) {
	r := &Node{}
	data, err := os.ReadFile(d.File(nodeFile))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, r); err != nil {
		return r, core.Errorf(core.CodeCorrupt, "%s does not decode: %w", d.File(nodeFile), err)
	}
	if r.Format != core.Format {
		return r, core.Errorf(core.CodeUnsupported, "%s has format %d, this instard reads format %d",
			d.File(nodeFile), r.Format, core.Format)
	}
	return r, nil
}

// Signer reads the node's signing key, or makes it.
func (d *Dir) Signer(cluster, node string) (secret, public string, err error) {
	secretText, err := os.ReadFile(d.File("signer.key"))
	if errors.Is(err, fs.ErrNotExist) {
		secret, public, err = audit.NewKey(cluster + "/" + node)
		if err != nil {
			return "", "", err
		}
		// The public half first: a secret without it would never be completed.
		if err := d.Replace("signer.pub", []byte(public+"\n"), 0o644); err != nil {
			return "", "", err
		}
		return secret, public, d.Replace("signer.key", []byte(secret+"\n"), 0o600)
	}
	if err != nil {
		return "", "", fmt.Errorf("signing key: %w", err)
	}

	secret = strings.TrimSpace(string(secretText))
	public, err = publicKeyOf(secret)
	if err != nil {
		return "", "", core.Errorf(core.CodeCorrupt, "%s is damaged: %w", d.File("signer.key"), err).
			WithHint("run `%s && %s`, and start instard. It makes a new key. Give the new signer.pub to your auditors, who "+
				"need the former one for earlier checkpoints",
				aside.Move(d.File("signer.key"), "damaged"), aside.Move(d.File("signer.pub"), "former"))
	}

	// The secret half has the public one, so that file can be written again.
	if stored, _ := os.ReadFile(d.File("signer.pub")); strings.TrimSpace(string(stored)) != public {
		err = d.Replace("signer.pub", []byte(public+"\n"), 0o644)
	}
	return secret, public, err
}

// publicKeyOf returns the public half of a key of package note: PRIVATE+KEY+NAME+HASH+BASE64.
func publicKeyOf(secret string) (string, error) {
	signer, err := note.NewSigner(secret)
	if err != nil {
		return "", err
	}
	key, err := base64.StdEncoding.DecodeString(strings.SplitN(secret, "+", 5)[4])
	if err != nil {
		return "", err
	}

	seed := key[1:] // after the number of the algorithm
	return note.NewEd25519VerifierKey(signer.Name(), ed25519.NewKeyFromSeed(seed).Public().(ed25519.PublicKey))
}

// Replace replaces a file durably.
func (d *Dir) Replace(name string, data []byte, mode os.FileMode) error {
	if err := durable.WriteFile(d.File(name), data, mode); err != nil {
		return fmt.Errorf("write %s: %w", d.File(name), err)
	}
	return nil
}

// HasStore reports whether the node has a store already.
func (d *Dir) HasStore() bool {
	_, err := os.Stat(filepath.Join(d.File("store"), "state.db"))
	return err == nil
}

// Host configures the driver host of a node in this directory.
func (d *Dir) Host(n *Node) driverhost.Config {
	return driverhost.Config{
		PluginDirs: n.PluginDirs, StateDir: d.File("drivers"), LockFile: d.File(lockfile.Name),
		Cluster: n.Cluster, Node: n.Node, Generation: n.Generation, Pins: n.Pins, Settings: nodesettings.In(d.File("")),
	}
}

// HasNode reports whether a daemon has ever started drivers in a data directory.
func HasNode(path string) bool {
	_, err := os.Stat(filepath.Join(path, nodeFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// Holder returns the id of the process that has a data directory open. It checks that, because an id from another pid
// namespace names another process here.
func Holder(path string) (int, error) {
	name := filepath.Join(path, "instard.lock")
	lock, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, fd := range open {
		if info, err := os.Stat(fd); err == nil && os.SameFile(info, lock) {
			return pid, nil
		}
	}
	return 0, fmt.Errorf("process %d does not have %s open", pid, name)
}
