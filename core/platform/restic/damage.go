package restic

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Damage is what a check has found.
type Damage struct {
	Exists  bool     // also if the other fields name nothing
	Changed []string // packs whose content does not match their id

	lost     []string // packs
	blobs    []string // that files need, and that restic's index lacks; one for each directory
	lastTree string   // the directory of the last blob
}

var (
	changedPack = regexp.MustCompile(`^(?:Pack ID does not match, want|pack) ([0-9a-f]{64})(?:, got| contains \d+ errors)`)
	lostBlob    = regexp.MustCompile(`tree ([0-9a-f]+): file .* blob ([0-9a-f]+) not found in index$`)
	// foundIn matches how `restic find` names a snapshot that has a blob, or a directory that it cannot read.
	foundIn = regexp.MustCompile(`^ \.\.\. (?:in|which belongs to) snapshot ([0-9a-f]{8})`)
)

// note reads a message of `restic check`.
func (d *Damage) note(message []byte) {
	line := string(message)
	d.Exists = d.Exists || strings.Contains(line, hasErrors)

	if found := changedPack.FindStringSubmatch(line); found != nil {
		d.Changed = append(d.Changed, found[1])
	}
	if found := lostPack.FindStringSubmatch(line); found != nil {
		d.lost = append(d.lost, found[1])
	}
	if found := lostBlob.FindStringSubmatch(line); len(found) > 0 && found[1] != d.lastTree {
		d.lastTree, d.blobs = found[1], append(d.blobs, found[2])
	}
}

// DamagedSnapshots returns the first 8 digits of each snapshot that needs lost data, or any data of a changed pack.
func (r *Repository) DamagedSnapshots(ctx context.Context, d Damage) (ids []string, err error) {
	packs := slices.Concat(d.Changed, d.lost)
	if d.Exists && len(packs)+len(d.blobs) == 0 {
		d.blobs = []string{strings.Repeat("0", 64)} // every search names the directories that it cannot read
	}

	ids, err = r.findSnapshots(ctx, "--pack", packs)
	if err != nil { // it reads the end of each pack, which may be damaged
		listed, err := r.indexedBlobs(ctx, packs)
		if err != nil {
			return nil, err
		}
		d.blobs = slices.Concat(d.blobs, listed)
	}

	more, err := r.findSnapshots(ctx, "--blob", d.blobs)
	return slices.Compact(slices.Sorted(slices.Values(append(ids, more...)))), err
}

func (r *Repository) findSnapshots(ctx context.Context, flag string, wanted []string) (ids []string, err error) {
	collect := func(line []byte) {
		if found := foundIn.FindSubmatch(line); len(found) > 0 && !slices.Contains(ids, string(found[1])) {
			ids = append(ids, string(found[1]))
		}
	}
	for some := range slices.Chunk(wanted, idsAtOnce) {
		find := call{args: append([]string{"find", "--no-lock", flag}, some...), stdout: &lines{each: collect}, yields: true}
		if err := r.Uncached().run(ctx, find); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// indexedBlobs returns what restic's index lists in some packs. It runs restic once for each file of that index.
func (r *Repository) indexedBlobs(ctx context.Context, packs []string) (blobs []string, err error) {
	files, err := r.listIDs(ctx, "index")
	if err != nil {
		return nil, err
	}

	type pack struct {
		ID    string
		Blobs []struct{ ID string }
	}
	for _, file := range files {
		index, err := readJSON[struct{ Packs []pack }](ctx, r, "cat", "index", file)
		if err != nil {
			return nil, err
		}
		for _, p := range slices.DeleteFunc(index.Packs, func(p pack) bool { return !slices.Contains(packs, p.ID) }) {
			for _, blob := range p.Blobs {
				blobs = append(blobs, blob.ID)
			}
		}
	}
	return blobs, nil
}

// StillChanged reads packs again, and returns those that the store has with a wrong content.
func (r *Repository) StillChanged(ctx context.Context, packs []string) (changed []string, err error) {
	if len(packs) == 0 {
		return nil, nil
	}
	stored, err := r.listIDs(ctx, "packs")
	if err != nil {
		return nil, err
	}

	for _, id := range stored {
		if !slices.Contains(packs, id) {
			continue
		}

		sum := sha256.New()
		if err := r.Uncached().run(ctx, call{args: []string{"cat", "--no-lock", "pack", id}, stdout: sum}); err != nil {
			return nil, err
		}
		if hex.EncodeToString(sum.Sum(nil)) != id {
			changed = append(changed, id)
		}
	}
	return changed, nil
}

// SetAsidePacks takes changed packs out of the repository, so that the next backup saves their data again. It returns
// the directory that has their files. Since 0.17, restic keeps their readable data in the repository.
func (r *Repository) SetAsidePacks(ctx context.Context, packs []string) (dir string, err error) {
	var files []string
	for _, id := range packs {
		files = append(files, filepath.Join("data", id[:2], id))
	}

	canRepair, parent := !Installed(ctx).isBefore(17), r.CacheDir
	if filepath.IsAbs(r.Address) {
		parent = r.Address
	} else if !canRepair {
		return "", core.Errorf(core.CodeUnsupported, "this restic cannot repair packs").WithHint(
			"install restic 0.17 or newer, or move %s out of the repository; then make a new backup", english.Some(files, 10))
	}
	dir, err = os.MkdirTemp(parent, "damaged-")
	if err != nil {
		return "", fmt.Errorf("make a directory for damaged packs: %w", err)
	}

	if canRepair {
		repair := call{args: append([]string{"repair", "packs"}, packs...), dir: dir, yields: true}
		return dir, r.Uncached().runLocked(ctx, repair, staleAfter)
	}
	for i, file := range files {
		if err := os.Rename(filepath.Join(r.Address, file), filepath.Join(dir, packs[i])); err != nil {
			return dir, err
		}
	}
	return dir, r.RepairIndex(ctx)
}

// listIDs returns the names of one kind of files in the store.
func (r *Repository) listIDs(ctx context.Context, kind string) ([]string, error) {
	out, err := r.read(ctx, "list", kind)
	isOther := func(line string) bool { return !idPattern.MatchString(line) }
	return slices.DeleteFunc(strings.Split(string(out), "\n"), isOther), err
}
