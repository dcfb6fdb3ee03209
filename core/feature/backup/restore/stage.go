package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/aside"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/snapshotfile"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// A restore at the next start is staged in stageDir: first the checked file, and then the request, whose existence
// means that both are complete.
const (
	stageDir     = "restore"
	stageFile    = "snapshot.instar"
	stageRequest = "request.json"
)

// Staged is the request of a staged restore.
type Staged struct {
	Format    int           `json:"format"`
	Rebuild   bool          `json:"rebuild,omitempty"`
	Principal string        `json:"principal"`
	Reason    string        `json:"reason,omitempty"`
	RequestID string        `json:"request_id,omitempty"`
	Manifest  core.Manifest `json:"manifest"`

	AcceptDamage bool `json:"accept_damage,omitempty"`
}

// Check returns the error with which an empty store would refuse the state of a snapshot. It may write to dir.
type Check func(ctx context.Context, dir string, state io.Reader, acceptDamage bool) error

// Stage prepares a data directory so that the next start restores the snapshot at an address into it. The
// directory must have no state yet. Nothing else is touched.
func Stage(
	ctx context.Context, dataDir, address string, meta core.Meta, options Options, check Check,
) (core.Manifest, error) {
	dir, err := datadir.Open(dataDir, true)
	if err != nil {
		return core.Manifest{}, err
	}
	defer func() { _ = dir.Close() }()
	file, err := bucket.OpenFile(ctx, address)
	if err != nil {
		return core.Manifest{}, err
	}
	defer func() { _ = file.Close() }() // only read
	request, err := Keep(ctx, dir, file, meta, options, check)
	if err != nil {
		return core.Manifest{}, err
	}
	return request.Manifest, nil
}

// Keep stages a snapshot file that verifies.
func Keep(
	ctx context.Context, d *datadir.Dir, file io.Reader, meta core.Meta, options Options, check Check,
) (*Staged, error) {
	if d.HasStore() {
		return nil, core.Errorf(core.CodeConflict, "%s has a state already", d.Path()).
			WithHint("a running cluster is restored by its leader: instar snapshot restore FILE. If this store cannot be "+
				"used any more, run `%s`, and repeat the command. That keeps the volumes",
				aside.Move(d.File("store"), "former"))
	}
	if err := os.MkdirAll(d.File(stageDir), 0o700); err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	path := filepath.Join(d.File(stageDir), stageFile)
	manifest, err := receive(path, file)
	if err == nil {
		err = checkRoomToUnpack(d, &manifest)
	}
	if err != nil {
		return nil, errors.Join(err, Forget(d))
	}

	// A refusal at the next start would leave a node that takes no other snapshot. So the state is checked now, unless
	// its maker has found it intact.
	if manifest.Level < core.LevelLasting || manifest.Damage.Text != "" {
		if err := checkStaged(ctx, path, options.AcceptDamage, check); err != nil {
			return nil, errors.Join(err, Forget(d))
		}
	}

	request := &Staged{
		Format: core.Format, Rebuild: options.Rebuild, Principal: meta.Principal, Reason: meta.Reason,
		RequestID: meta.RequestID, Manifest: manifest, AcceptDamage: options.AcceptDamage,
	}
	data, err := json.MarshalIndent(request, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	return request, d.Replace(filepath.Join(stageDir, stageRequest), append(data, '\n'), 0o600)
}

func checkStaged(ctx context.Context, path string, acceptDamage bool, check Check) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer func() { _ = file.Close() }() // only read
	return snapshotfile.ReadState(file, func(state io.Reader) error {
		return check(ctx, filepath.Dir(path), state, acceptDamage)
	})
}

// receive keeps a snapshot file under path and reads it whole.
func receive(path string, from io.Reader) (core.Manifest, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return core.Manifest{}, fmt.Errorf("restore: %w", err)
	}
	out := volumedir.Spare(f)
	_, err = io.Copy(out, from)
	if err == nil {
		err = out.Check()
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return core.Manifest{}, errors.Join(fmt.Errorf("restore: %w", err), f.Close())
	}
	r, err := snapshotfile.Open(f, audit.Trust{})
	if err != nil {
		return core.Manifest{}, errors.Join(err, f.Close())
	}
	defer r.Close()
	err = r.Verify()
	return r.Manifest, errors.Join(err, f.Close())
}

// checkRoomToUnpack returns an error if the state and the artifacts of a received snapshot file would take the room of
// the applications (I17). The file is compressed, so its own size says little.
func checkRoomToUnpack(d *datadir.Dir, manifest *core.Manifest) error {
	bytes := manifest.State.Bytes
	for _, a := range manifest.Artifacts {
		bytes += a.Bytes
	}
	return volumedir.CheckRoomFor(d.Path(), "the unpacked snapshot", bytes)
}

// Pending reads the staged request; nil if there is none.
func Pending(d *datadir.Dir) (*Staged, error) {
	path := filepath.Join(d.File(stageDir), stageRequest)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	var request Staged
	if err := json.Unmarshal(data, &request); err != nil || request.Format != core.Format {
		return nil, core.Errorf(core.CodeCorrupt, "%s does not decode", path).
			WithHint("remove %s and restore again", filepath.Dir(path))
	}
	return &request, nil
}

// Forget deletes the staged restore.
func Forget(d *datadir.Dir) error { return os.RemoveAll(d.File(stageDir)) }
