package transfer

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/platform/volumedir"
)

// journalAnswer answers the name of a state.
type journalAnswer struct {
	Changes []volumedir.Change
	State   string // after them; empty: they are not known
}

// PullJournal is Pull from ServeMirror, and walks neither tree. If the source cannot name the changes since the mark,
// it changes nothing, and returns volumedir.ErrUnknownState.
func PullJournal(ctx context.Context, dial func(context.Context) (net.Conn, error), to string, since volumedir.Mark,
) (_ volumedir.Mark, err error) {
	if since.State == "" || os.Geteuid() != 0 {
		return since, volumedir.ErrUnknownState
	}

	p := &puller{dial: dial}
	p.target, err = lockDirectory(ctx, to)
	if err != nil {
		return since, err
	}
	defer func() { _ = p.target.Close() }() // only read

	got, err := p.askJournal(ctx, since.State)
	if err != nil {
		return since, fmt.Errorf("read the answer of the source: %w", err)
	}
	if got.State == "" {
		return since, volumedir.ErrUnknownState
	}

	err = volumedir.ApplyChanges(p.target.Name(), got.Changes, func(files []string) error {
		return volumedir.WhileRoomLasts(ctx, to, func(ctx context.Context) error {
			missed, err := p.copyBlocks(ctx, files)
			if len(missed) > 0 {
				return fmt.Errorf("%s: %w", missed[0], errMissed)
			}
			return err
		})
	})
	if err != nil {
		return since, err
	}

	since.State = got.State
	return since, os.NewSyscallError("sync "+to, unix.Syncfs(int(p.target.Fd())))
}

func (p *puller) askJournal(ctx context.Context, state string) (got journalAnswer, err error) {
	conn, err := p.connect(ctx, []byte{askJournal})
	if err != nil {
		return got, err
	}
	defer func() { _ = conn.Close() }()

	err = LimitSilence(ctx, conn, func(_ context.Context, conn net.Conn) error {
		if err := gob.NewEncoder(conn).Encode(state); err != nil {
			return err
		}
		return gob.NewDecoder(conn).Decode(&got)
	})
	return got, err
}

func serveJournal(conn net.Conn, dir string, journal volumedir.Journal) error {
	var state string
	if err := gob.NewDecoder(conn).Decode(&state); err != nil {
		return err
	}

	changes, err := journal.Changes(dir, state)
	switch {
	case errors.Is(err, volumedir.ErrUnknownState):
		return gob.NewEncoder(conn).Encode(journalAnswer{})
	case err != nil:
		return err
	}
	return gob.NewEncoder(conn).Encode(journalAnswer{changes, journal.State()})
}
