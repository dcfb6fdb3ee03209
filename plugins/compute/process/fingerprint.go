package process

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/instarhq/instar/sdk"
)

// inspector reads the state of instances. It checks each tree and program only once, also if several instances use it.
type inspector struct {
	t     *target
	trees map[string]string
}

func newInspector(t *target) *inspector { return &inspector{t: t, trees: map[string]string{}} }

// read returns the current state of one instance.
func (v *inspector) read(i *instance) (sdk.Instance, error) {
	seen := i.describe()
	if i.rec.Found {
		seen.Fingerprint = sdk.FingerprintLost
	} else {
		found, err := v.differences(i)
		if err != nil {
			return sdk.Instance{}, fmt.Errorf("instance %s: %w", i.rec.ID, err)
		}
		seen.Fingerprint, err = i.fingerprint(found)
		if err != nil {
			return sdk.Instance{}, err
		}
		seen.Drift = driftOf(found)
	}
	seen.State, seen.Exit = i.status()
	return seen, nil
}

// describe returns an instance with the data of its record.
func (i *instance) describe() sdk.Instance {
	r := i.rec
	seen := sdk.Instance{
		ID: r.ID, Cluster: r.Cluster, Generation: r.Generation, Service: r.Service, Revision: r.Revision,
		RevisionDigest: r.RevisionDigest, Created: r.Created,
	}
	if len(r.Ports) > 0 {
		seen.Addresses = make(map[string]string, len(r.Ports))
		for name, number := range r.Ports {
			seen.Addresses[name] = cmp.Or(r.Direct[name], net.JoinHostPort(r.Address, strconv.Itoa(number)))
		}
	}
	return seen
}

// fingerprint returns the digest of the record and of all differences. It does not include the command line in /proc,
// because servers overwrite that to show their state, and any program may execute another one.
func (i *instance) fingerprint(found []difference) (string, error) {
	record, err := json.Marshal(i.rec)
	if err != nil {
		return "", fmt.Errorf("encode the record of instance %s: %w", i.rec.ID, err)
	}
	h := sha256.New()
	h.Write(record)
	for _, d := range found {
		fmt.Fprintf(h, "\n%q", d.what+" is "+d.got)
	}
	return "sha256:" + hex.EncodeToString(h.Sum(nil)), nil
}

func (v *inspector) tree(name string) (string, error) {
	if sum, ok := v.trees[name]; ok {
		return sum, nil
	}
	sum, err := v.t.store.Sum(name)
	if err == nil {
		v.trees[name] = sum
	}
	return sum, err
}

// mountSum returns the digest of a mounted file, or a word if it cannot be read, or is not a file with the same mode
// any more.
func mountSum(root string, m mountRecord) string {
	// The instance may have replaced a directory by a link. os.Root does not follow it out of the instance's directory.
	dir, err := os.OpenRoot(root)
	if err != nil {
		return "unreadable"
	}
	defer func() { _ = dir.Close() }()
	info, err := dir.Lstat(m.Path)
	if err != nil || !info.Mode().IsRegular() || uint32(info.Mode().Perm()) != m.Mode {
		return "changed"
	}
	file, err := dir.OpenFile(m.Path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return "unreadable"
	}
	defer func() { _ = file.Close() }()
	return readSum(file)
}

func readSum(r io.Reader) string {
	h := sha256.New()
	if _, err := io.Copy(h, r); err != nil {
		return "unreadable"
	}
	return hex.EncodeToString(h.Sum(nil))
}

// programs caches the digests of the machine's programs. It reads a program again only if its metadata has changed.
type programs struct {
	mu   sync.Mutex
	seen map[string]programSeen
}

type programSeen struct{ stat, sum string }

// The results of sum for a program that cannot be read. They are part of stored fingerprints and must not change.
const (
	programMissing    = "missing"
	programUnreadable = "unreadable"
)

// sum returns the digest of the program at path, or one of the words above.
func (p *programs) sum(path string) string {
	path, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) {
		return programMissing
	}
	if err != nil {
		return programUnreadable
	}
	return p.sumAs(path, path)
}

// sumAs returns the digest of the file at path, and caches it under a name.
func (p *programs) sumAs(name, path string) string {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return programUnreadable
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return programUnreadable
	}
	st := info.Sys().(*syscall.Stat_t)
	stat := fmt.Sprint(st.Dev, st.Ino, st.Size, st.Mode, st.Mtim, st.Ctim)
	p.mu.Lock()
	known := p.seen[name]
	p.mu.Unlock()
	if known.stat == stat {
		return known.sum
	}
	sum := readSum(file)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen[name] = programSeen{stat: stat, sum: sum}
	return sum
}

// names lists the files in a directory for an error message.
func names(dir string) string {
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) == 0 {
		return "nothing"
	}
	var list []string
	for _, entry := range entries {
		if len(list) == 10 {
			list = append(list, "…")
			break
		}
		list = append(list, entry.Name())
	}
	return strings.Join(list, ", ")
}
