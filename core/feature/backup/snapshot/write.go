package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Artifacts exports the artifacts of drivers.
type Artifacts interface {
	// Needed returns the artifacts of the given parts, in any order.
	Needed(parts core.SnapshotParts) []core.SnapshotArtifact
	// UnsavedVolumes returns the volumes that are in none of the needed artifacts, with the reasons and without digests.
	UnsavedVolumes() []core.MissingArtifact
	// Save calls save with an export of an artifact. If that export breaks off, it calls save again with another one.
	// CodeUnsupported: the driver cannot export.
	Save(ctx context.Context, a core.SnapshotArtifact, save func(Export) error) error
}

// Export writes an artifact in the form that the driver's import reads.
type Export = func(ctx context.Context, w io.Writer) error

// Maker creates snapshot files.
type Maker struct {
	// State writes the complete current state, and returns its position and the result of its check.
	State     func(context.Context, io.Writer) (core.TreeHead, core.StoreDamage, error)
	Artifacts Artifacts
	Signers   []note.Signer
	Keys      []string // the public keys of the signers
	TempDir   string   // for temporary files; it needs space for all parts
	Manifest  func() core.Manifest
	Secrets   func(context.Context) *core.SnapshotSecrets // the encrypted keys of secrets; nil if there are none
	Recipient func() (string, error)                      // to whom files are encrypted
	Now       func() time.Time
}

// Recipient returns the public part of the recovery key.
func Recipient(r state.Reader) (string, error) {
	key, exists := state.RecoveryKeys.Get(r, core.RecoveryKeyObject)
	if !exists {
		return "", core.Errorf(core.CodeConflict, "snapshots are encrypted to the recovery key, and the cluster has none").
			WithHint("create one, and keep it outside the cluster: instar secret recovery-key")
	}
	return key.Recipient, nil
}

// Write creates a snapshot of the current state.
func (m *Maker) Write(ctx context.Context, w io.Writer, parts core.SnapshotParts) (manifest core.Manifest, err error) {
	if !parts.Encrypt {
		return m.writePlain(ctx, w, parts)
	}
	recipient, err := m.Recipient()
	if err != nil {
		return manifest, err
	}
	err = snapshotfile.Encrypt(w, recipient, func(w io.Writer) (err error) {
		manifest, err = m.writePlain(ctx, w, parts)
		return err
	})
	return manifest, err
}

func (m *Maker) writePlain(ctx context.Context, w io.Writer, parts core.SnapshotParts) (core.Manifest, error) {
	if err := os.MkdirAll(m.TempDir, 0o700); err != nil {
		return core.Manifest{}, fmt.Errorf("snapshot: %w", err)
	}
	dir, err := os.MkdirTemp(m.TempDir, "snapshot-")
	if err != nil {
		return core.Manifest{}, fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()

	manifest := m.Manifest()
	manifest.Format, manifest.Created, manifest.Keys = core.Format, m.Now().UTC().Round(0), m.Keys
	manifest.State, err = spool(filepath.Join(dir, "state"), func(w io.Writer) error {
		manifest.Head, manifest.Damage, err = m.State(ctx, w)
		return err
	})
	if err != nil {
		return manifest, fmt.Errorf("snapshot: %w", err)
	}
	manifest.Secrets = m.Secrets(ctx) // after the state, so that it has the keys of new secrets
	var files []string
	if parts.Artifacts || parts.Volumes {
		files, err = m.collect(ctx, dir, parts, &manifest)
		if err != nil {
			return manifest, err
		}
	}
	err = snapshotfile.Write(ctx, w, &manifest, m.Signers, filepath.Join(dir, "state"), files)
	return manifest, err
}

// collect exports the artifacts. It records failures, because a snapshot without an artifact is better than none.
func (m *Maker) collect(
	ctx context.Context, dir string, parts core.SnapshotParts, manifest *core.Manifest,
) ([]string, error) {
	var files []string
	if parts.Volumes {
		manifest.Missing = m.Artifacts.UnsavedVolumes()
	}
	for _, a := range m.Artifacts.Needed(parts) {
		file := filepath.Join(dir, fmt.Sprintf("artifact-%d", len(files)))
		err := m.Artifacts.Save(ctx, a, func(export Export) (err error) {
			a.Part, err = spool(file, func(w io.Writer) error { return export(ctx, w) })
			return err
		})
		if ctx.Err() != nil {
			return nil, fmt.Errorf("snapshot: %w", ctx.Err())
		}
		if err != nil {
			manifest.Missing = append(manifest.Missing, core.MissingArtifact{
				Driver: a.Driver, Digest: a.Digest, Reason: err.Error(),
			})
			continue
		}
		manifest.Artifacts = append(manifest.Artifacts, a)
		files = append(files, file)
	}
	return files, nil
}

// spool writes a part to a file, and returns its size and digest. After a failure, there is no file.
func spool(path string, write func(io.Writer) error) (core.Part, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return core.Part{}, err
	}
	sum := sha256.New()
	out := volumedir.Spare(f)
	err = write(io.MultiWriter(out, sum))
	if err == nil {
		err = out.Check()
	}
	if closing := f.Close(); err == nil {
		err = closing
	}
	if err != nil {
		_ = os.Remove(path) // its directory is removed later
		return core.Part{}, err
	}
	return core.Part{Bytes: out.Size(), Digest: core.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))}, nil
}
