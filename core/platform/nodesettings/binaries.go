package nodesettings

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// unpinnedFor is how long a new binary stays without a pin. It arrives before the configuration that pins it.
const unpinnedFor = 24 * time.Hour

// Pin is a driver block: only a binary with one of these digests may run as the driver.
type Pin struct {
	Kind   core.DriverKind `json:"kind"`
	Name   string          `json:"name"`
	SHA256 []string        `json:"sha256"`          // in lower-case hexadecimal; one for each architecture
	Place  string          `json:"place,omitempty"` // FILE:LINE
}

// FindPin returns the pin of a driver; nil: it has none.
func FindPin(pins []Pin, kind core.DriverKind, name string) *Pin {
	for i := range pins {
		if pins[i].Kind == kind && pins[i].Name == name {
			return &pins[i]
		}
	}
	return nil
}

func (d Dir) drivers() string { return d.file("drivers") }

// Binary returns the path of a driver with a digest.
func (d Dir) Binary(kind core.DriverKind, name, digest string) string {
	return filepath.Join(d.drivers(), digest, "instar-"+string(kind)+"-"+name)
}

// AddBinary stores a driver, and returns its digest. It runs only when a configuration pins it.
func (d Dir) AddBinary(kind core.DriverKind, name string, content io.Reader) (digest string, err error) {
	if err := os.MkdirAll(d.drivers(), 0o700); err != nil {
		return "", err
	}

	hash, partial := sha256.New(), filepath.Join(d.drivers(), "."+rand.Text())
	if _, err := durable.WriteFrom(partial, io.TeeReader(content, hash), 0o755); err != nil {
		return "", err
	}

	digest = hex.EncodeToString(hash.Sum(nil))
	path := d.Binary(kind, name, digest)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	if err := durable.Rename(partial, path); err != nil {
		return "", err
	}
	return digest, errors.Join(durable.SyncDir(d.drivers()), d.giveToDaemon(path))
}

// pruneBinaries deletes the old binaries that no kept configuration pins.
func (d Dir) pruneBinaries(kept []Kept, now time.Time) (failures error) {
	var pinned []string
	for _, k := range kept {
		for _, pin := range k.Pins {
			pinned = append(pinned, pin.SHA256...)
		}
	}

	entries, err := os.ReadDir(d.drivers())
	if err != nil {
		return ignoreMissing(err)
	}
	for _, entry := range entries {
		info, err := entry.Info()
		isOld := err == nil && now.Sub(info.ModTime()) > unpinnedFor
		if isOld && !slices.Contains(pinned, entry.Name()) {
			failures = errors.Join(failures, os.RemoveAll(filepath.Join(d.drivers(), entry.Name())))
		}
	}
	return failures
}
