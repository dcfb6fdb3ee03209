package volumecopy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/backups"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// question is what the plan of a move asks a node. The answer has no data of a volume, so any member may ask.
type question struct {
	Usage string `json:"usage,omitempty"` // the id of a volume to measure
	Room  int64  `json:"room,omitempty"`  // otherwise: the bytes that must fit
}

// Usage returns the bytes that a volume uses on its node.
func (x *Exchange) Usage(ctx context.Context, node string, volume core.VolumeName) (int64, error) {
	return x.ask(ctx, node, &question{Usage: volume.ID()})
}

// CheckRoom returns an error if a node cannot take more bytes.
func (x *Exchange) CheckRoom(ctx context.Context, node string, bytes int64) error {
	_, err := x.ask(ctx, node, &question{Room: bytes})
	return err
}

// AskLacks returns what a node would lack for the parts of a restore.
func (x *Exchange) AskLacks(ctx context.Context, node string, parts []core.BackupTransfer) (backups.Lacks, error) {
	conn, got, err := x.open(ctx, request{Source: Source{Node: node}, Restore: parts})
	if err != nil {
		return backups.Lacks{}, err
	}
	_ = conn.Close() // the answer is complete
	return got.Lacks, nil
}

func (x *Exchange) answerRestore(ctx context.Context, parts []core.BackupTransfer) answer {
	if err := x.Current(ctx); err != nil { // an old view may lack the volumes
		return answer{Refusal: err.Error()}
	}
	return answer{Lacks: x.FindLacks(ctx, parts)}
}

func (x *Exchange) ask(ctx context.Context, node string, q *question) (int64, error) {
	conn, got, err := x.open(ctx, request{Source: Source{Node: node}, Plan: q})
	if err != nil {
		return 0, err
	}
	_ = conn.Close() // the answer is complete
	return got.Bytes, nil
}

func (x *Exchange) answerPlan(q *question) (got answer) {
	var err error
	if q.Usage != "" {
		got.Bytes, err = x.measure(q.Usage)
	} else {
		err = x.Dir.CheckRoom(q.Room)
	}
	if err != nil {
		got.Refusal = err.Error()
	}
	return got
}

func (x *Exchange) measure(id string) (int64, error) {
	vol, err := state.Volumes.Find(x.State.View(), id)
	if err != nil {
		return 0, err
	}
	dir, err := volumedir.Existing(x.Dir.Volume(vol.Service, vol.Name, vol.Number))
	if err != nil {
		return 0, err
	}
	if err := volumedir.CheckNoMounts(dir); err != nil {
		return 0, err
	}
	return volumedir.Size(dir)
}
