package volumedir

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// adoptHelpers is how many more goroutines copy an original. Its service is down meanwhile.
const adoptHelpers = 3

// ErrOriginalChanged means that a program has written to an original during its copy.
var ErrOriginalChanged = errors.New("a program has written to it during the copy; stop that program")

// Adopt creates the directory of a volume as a copy of the directory original, which it only reads. The volume appears
// when it is complete and synced, and confirm has agreed. copied counts the bytes.
func (d Dir) Adopt(
	ctx context.Context, v *core.Volume, original string, copied *atomic.Int64, confirm func() error,
) error {
	if err := d.Prepare(v.Service, v.Name); err != nil {
		return err
	}
	path := d.Volume(v.Service, v.Name, v.Number)
	staging := filepath.Join(filepath.Dir(path), restorePrefix+"adopted") // DeletePartial finds it after a crash
	if err := durable.RemoveTree(staging); err != nil {
		return err
	}
	defer func() { _ = durable.RemoveTree(staging) }() // the next attempt repeats that

	began := time.Now()
	c := &copier{to: staging, helpers: make(chan struct{}, adoptHelpers), copied: copied}
	if _, err := c.copyFrom(ctx, original); err != nil {
		return err
	}

	synced := make(chan error, 1)
	go func() { synced <- syncAll(staging) }()
	after, err := Measure(ctx, original)
	if err := errors.Join(err, <-synced); err != nil {
		return err
	}

	if err := confirm(); err != nil {
		return err
	}
	if after.Changed.After(began) {
		return ErrOriginalChanged
	}
	if err := durable.Rename(staging, path); err != nil {
		return err
	}
	return d.MarkCreated(v)
}

// Extent describes a tree of files.
type Extent struct {
	Bytes   int64     `json:"bytes"`            // on the disk
	Changed time.Time `json:"changed,omitzero"` // the newest ctime that is not in the future
}

// Measure walks a tree. After an error, the result describes a part of it.
func Measure(ctx context.Context, dir string) (extent Extent, err error) {
	var sum Tally
	err = Walk(dir, func(f Found) error {
		sum.Add(f.Stat)
		changed := time.Unix(f.Stat.Ctim.Unix())
		if changed.After(extent.Changed) && changed.Before(time.Now()) {
			extent.Changed = changed
		}
		return ctx.Err()
	})

	extent.Bytes = sum.Bytes
	if errors.Is(err, fs.ErrNotExist) {
		return extent, nil
	}
	return extent, err
}

// Room describes the file system that would get the copy of an original.
type Room struct {
	Device uint64 `json:"device"`
	Free   int64  `json:"free"` // bytes, without the reserve
	// SharesBlocks: the copy needs almost no space.
	SharesBlocks bool `json:"shares_blocks,omitempty"`
}

// RoomFor returns the room for a copy of the directory original in the volume with an id.
func (d Dir) RoomFor(id, original string) (Room, error) {
	place, device := d.placeOf(id)
	free, reserve, err := readRoom(place)
	if err != nil {
		return Room{}, err
	}
	return Room{Device: device, Free: free.Beyond(reserve).Bytes, SharesBlocks: sharesBlocks(original, place)}, nil
}
