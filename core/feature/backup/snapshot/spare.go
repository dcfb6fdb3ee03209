package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/core/platform/snapshotfile"
)

// holdings is what a snapshot file has. The zero value describes a damaged file.
type holdings struct {
	hasState bool
	hasData  bool     // of some volume
	lacks    []string // the ids of volumes; unnamedVolume among them if it lacks further ones
}

// unnamedVolume stands for missing volumes that a file does not name.
const unnamedVolume = ""

// readHoldings reads the manifest of a file. If needsProof accepts the result, it also verifies the rest. It judges an
// encrypted file by its name.
func readHoldings(
	ctx context.Context, place *bucket.Bucket, name string, needsProof func(holdings) bool,
) (holdings, error) {
	switch has := contentInName(name); has {
	case damagedStore:
		return holdings{}, nil
	case incomplete:
		return holdings{hasState: true, hasData: true, lacks: []string{unnamedVolume}}, nil
	case stateOnly, allData:
		return holdings{hasState: true, hasData: has == allData}, nil
	}

	file, err := place.Get(ctx, name)
	if err != nil {
		return holdings{}, err
	}
	defer func() { _ = file.Close() }() // only read

	in := &watchedReader{Reader: file}
	h, err := parseHoldings(in, needsProof)
	if err != nil && (in.failure != nil || core.CodeOf(err) != core.CodeCorrupt) { // unknown, and not damaged (I16)
		return h, fmt.Errorf("read %s: %w", name, cmp.Or(in.failure, err))
	}
	return h, nil
}

// watchedReader keeps the error of a read, which a parser reports as damage.
type watchedReader struct {
	io.Reader
	failure error
}

func (w *watchedReader) Read(buffer []byte) (int, error) {
	n, err := w.Reader.Read(buffer)
	if err != nil && !errors.Is(err, io.EOF) {
		w.failure = err
	}
	return n, err
}

func parseHoldings(file io.Reader, needsProof func(holdings) bool) (holdings, error) {
	r, err := snapshotfile.Open(file, audit.Trust{})
	if err != nil {
		return holdings{}, err
	}
	defer r.Close()
	if err := snapshotfile.CheckDamage(&r.Manifest); err != nil {
		return holdings{}, err
	}

	h := holdings{hasState: true, hasData: r.Manifest.HasVolumes()}
	for _, missing := range r.Manifest.MissingVolumes() {
		h.lacks = append(h.lacks, missing.Volume)
	}
	if !needsProof(h) {
		return h, nil
	}
	if err := r.Verify(); err != nil {
		return holdings{}, err
	}
	return h, nil
}

// mayGainFrom reports whether another file may have something that h lacks.
func (h *holdings) mayGainFrom(other holdings) bool {
	mayHave := func(volume string) bool { return !slices.Contains(other.lacks, volume) }
	mayGainData := other.hasData && (!h.hasData || slices.ContainsFunc(h.lacks, mayHave))
	return !h.hasState || mayGainData
}

// add adds what another file has for certain.
func (h *holdings) add(other holdings) {
	h.hasState = true
	switch {
	case !other.hasData, slices.Contains(other.lacks, unnamedVolume):
	case !h.hasData:
		*h = other
	default:
		h.lacks = slices.DeleteFunc(h.lacks, func(volume string) bool { return !slices.Contains(other.lacks, volume) })
	}
}

// findLastData returns the names of the files that no retention may delete: the newest intact one, and for each volume
// the newest intact one that has it (I15). files has the newest first. Without verify, it reads only manifests.
func findLastData(ctx context.Context, place *bucket.Bucket, files []core.SnapshotFile, verify bool) ([]string, error) {
	var found holdings
	needsProof := func(h holdings) bool { return verify && found.mayGainFrom(h) }

	var spared, doubtful []string // the doubtful ones stay unless the others have all volumes
	isLacking := false            // a newer file has failed to save a volume
	for _, f := range files {
		h, err := readHoldings(ctx, place, f.Name, needsProof)
		switch {
		case err != nil:
			return nil, err
		case !h.hasState && (isLacking || !found.hasState): // it may have the last data, and someone may repair it
			spared = append(spared, f.Name)
		case !found.mayGainFrom(h):
		case found.hasState && slices.Contains(h.lacks, unnamedVolume):
			doubtful = append(doubtful, f.Name)
		default:
			spared = append(spared, f.Name)
			found.add(h)
		}

		isLacking = isLacking || len(h.lacks) > 0
		if found.hasData && len(found.lacks) == 0 {
			return spared, nil
		}
	}
	return append(spared, doubtful...), nil
}

// findLastDataAfterComplete is findLastData for a schedule that has just written the newest file, and has found it
// complete. That runs often, so it searches only if a file without volumes may displace one with volumes.
func findLastDataAfterComplete(
	ctx context.Context, place *bucket.Bucket, files, expired []core.SnapshotFile,
) (spared []string, err error) {
	needsNoProof := func(holdings) bool { return false }
	for _, f := range slices.Concat(files[:1], expired) {
		h, err := readHoldings(ctx, place, f.Name, needsNoProof)
		switch {
		case err != nil:
			return nil, err
		case f.Name == files[0].Name && h.hasData:
			return nil, nil
		case h.hasData:
			return findLastData(ctx, place, files, false)
		}
	}
	return nil, nil
}
