package simulate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// ballast is the size of the file that makes a volume slow to copy.
const ballast = 2 << 20

type placeKind string

const (
	inVolume   placeKind = "volume"
	inCopy     placeKind = "copy"
	inSnapshot placeKind = "snapshot"
	inBackup   placeKind = "backup"
	inTransit  placeKind = "unfinished" // it may become one of the others, and instar may delete it
)

// place is a directory or a backup with the data of db.
type place struct {
	kind   placeKind
	node   string // empty for a backup
	name   string
	writes []string
}

// survey returns the backups, and the places on all nodes that are not lost.
func (w *world) survey(ctx context.Context) []place {
	w.store.read(ctx)
	places := slices.Clone(w.store.backups)
	for i := range w.nodes {
		if w.faults[i] != lost {
			places = append(places, w.surveyDisk(i)...)
		}
	}
	return places
}

func (w *world) surveyDisk(i int) (places []place) {
	slot := w.heldSlot(i)
	for kind, pattern := range map[placeKind]string{
		inVolume: db + "/data/*", inCopy: db + "/data/.replica/*", inSnapshot: ".snapshots/" + db + "/*/data",
	} {
		dirs, _ := filepath.Glob(filepath.Join(w.disk(i), pattern)) // the pattern is valid
		for _, dir := range dirs {
			text, err := os.ReadFile(filepath.Join(dir, "numbers"))
			if err != nil || w.isSlow && !hasBallast(dir) {
				continue
			}

			name := filepath.Base(strings.TrimSuffix(dir, "/data"))
			found := place{kind, filepath.Base(w.nodes[i].DataDir()), name, strings.Fields(string(text))}
			if name[0] == '.' || kind == inCopy && name != slot {
				found.kind = inTransit
			}
			places = append(places, found)
		}
	}
	return places
}

func hasBallast(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, "ballast"))
	return err == nil && info.Size() == ballast
}

// custody is what instar must keep of the data of db (I15).
type custody struct {
	writes []string // acknowledged, and neither lost with a disk nor removed by name
	named  []string // the snapshots and backups that a command was told to remove
	// isCopied: a copy was current, and no disk was lost since. So two nodes must have data.
	isCopied bool
}

// usable returns the places from which an operator can expect data.
func (c *custody) usable(places []place) []place {
	return slices.DeleteFunc(slices.Clone(places), func(p place) bool {
		return p.kind == inTransit || slices.Contains(c.named, p.name)
	})
}

// release gives up the writes that are in none of the places that a loss or a removal leaves. A copy counts only for
// current writes: its next round rightly deletes those that a restore has taken back.
func (c *custody) release(left []place, isCurrent func(write string) bool) {
	left = c.usable(left)
	c.writes = slices.DeleteFunc(c.writes, func(write string) bool {
		return !slices.ContainsFunc(left, func(p place) bool {
			return slices.Contains(p.writes, write) && (p.kind != inCopy || isCurrent(write))
		})
	})
}

func (c *custody) judge(places []place) error {
	var found, nodes []string
	for _, p := range places {
		found = union(found, p.writes...)
		if p.node != "" {
			nodes = union(nodes, p.node)
		}
	}

	for _, write := range c.writes {
		if !slices.Contains(found, write) {
			return violated("disks", "the write of %s is deleted; left: %v", write, places)
		}
	}
	if c.isCopied && len(nodes) < 2 {
		return violated("copies", "a copy was current, and now the loss of one node leaves none; left: %v", places)
	}
	return nil
}

// judgeDisks adds up several surveys, because one can miss a directory that is renamed meanwhile.
func (p *player) judgeDisks(ctx context.Context) error {
	var places []place
	for range 5 {
		places = append(places, p.survey(ctx)...)
		if p.custody.judge(places) == nil || retry.Pause(ctx, 20*time.Millisecond) != nil {
			return nil //nolint:nilerr // an interrupted history has no verdict
		}
	}
	return p.custody.judge(p.survey(ctx))
}

// release tells the judge that data is gone for a good reason.
func (p *player) release(ctx context.Context) {
	p.custody.release(p.survey(ctx), p.judge.data[db].hasForSure)
}

// noteSaved tells the judge what a restore may bring, if no variable names its snapshot or backup.
func (p *player) noteSaved(ctx context.Context) {
	data, newest := p.judge.data[db], []string(nil)
	for _, found := range p.survey(ctx) {
		value := []string{data.valueOf(found.writes)}
		if found.kind == inSnapshot {
			data.saved[found.name] = value
		}
		if found.kind == inBackup {
			newest = value
		}
	}
	data.saved[newestBackup] = union(data.saved[newestBackup], newest...)
}

func (p place) String() string { return fmt.Sprint(p.node, " ", p.kind, " ", p.name, " ", p.writes) }
