package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
)

const timeLayout = "20060102T150405Z"

var nameRE = regexp.MustCompile(
	`^(.+)-g(\d+)-s(\d+)-(\d{8}T\d{6}Z)(?:\.instar|-(state|data|incomplete|damaged)\.instar\.age)$`)

// Name is the file name of a snapshot: "dev-g1-s2041-20261123T015000Z.instar".
func Name(m *core.Manifest) string {
	return fmt.Sprintf("%s-g%d-s%d-%s.instar", m.Cluster, m.Generation, m.Head.Size, m.Created.UTC().Format(timeLayout))
}

// content says what a snapshot has of the volumes. It is in the name of an encrypted file, which the cluster cannot
// read.
type content string

const (
	stateOnly    content = "state"
	allData      content = "data"
	incomplete   content = "incomplete"
	damagedStore content = "damaged"
)

func contentOf(m *core.Manifest) content {
	switch {
	case m.Damage.Text != "":
		return damagedStore
	case len(m.MissingVolumes()) > 0:
		return incomplete
	case m.HasVolumes():
		return allData
	}
	return stateOnly
}

// encryptedName is Name for an encrypted file: "dev-g1-s2041-20261123T015000Z-data.instar.age".
func encryptedName(m *core.Manifest) string {
	return strings.TrimSuffix(Name(m), ".instar") + "-" + string(contentOf(m)) + ".instar.age"
}

// contentInName returns the content of an encrypted file; empty for other files.
func contentInName(name string) content {
	if m := nameRE.FindStringSubmatch(name); m != nil {
		return content(m[5])
	}
	return ""
}

// parseName parses a file name; false if the file is not a snapshot of the cluster.
func parseName(name, cluster string) (core.SnapshotFile, bool) {
	m := nameRE.FindStringSubmatch(name)
	if len(m) == 0 || (cluster != "" && m[1] != cluster) {
		return core.SnapshotFile{}, false
	}
	seq, err := strconv.ParseUint(m[3], 10, 64)
	at, timeErr := time.Parse(timeLayout, m[4])
	if err != nil || timeErr != nil {
		return core.SnapshotFile{}, false
	}
	return core.SnapshotFile{Name: name, Seq: seq, Time: at}, true
}

// generationOf returns the generation of the log in a snapshot, from its name.
func generationOf(name string) string {
	if m := nameRE.FindStringSubmatch(name); m != nil {
		return m[2]
	}
	return ""
}

// listFiles returns the snapshots of a cluster, the newest first. Empty: of all clusters.
func listFiles(ctx context.Context, place *bucket.Bucket, cluster string) ([]core.SnapshotFile, error) {
	sizes, err := place.List(ctx, cluster)
	if err != nil {
		return nil, err
	}
	var out []core.SnapshotFile
	for name, size := range sizes {
		if f, ok := parseName(name, cluster); ok {
			f.Bytes = size
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, c core.SnapshotFile) int {
		if d := c.Time.Compare(a.Time); d != 0 {
			return d
		}
		return strings.Compare(c.Name, a.Name)
	})

	if len(out) > 0 && core.IsFuture(out[0].Time, time.Now()) { // a clock is wrong, or was
		slices.SortStableFunc(out, newestInLogFirst)
	}
	return out, nil
}

// newestInLogFirst orders snapshots without their dates. It is only the second choice, because a cluster that is set up
// again under its name begins with the first record.
func newestInLogFirst(a, b core.SnapshotFile) int {
	x, y := generationOf(a.Name), generationOf(b.Name)
	return cmp.Or(cmp.Compare(len(y), len(x)), cmp.Compare(y, x), cmp.Compare(b.Seq, a.Seq))
}
