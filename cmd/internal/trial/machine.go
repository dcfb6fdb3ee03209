package trial

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/instarhq/instar/cmd/internal/rewrite"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// ErrNone means that the trial has ended, or never began.
var ErrNone = errors.New("no such trial is open: it was confirmed or undone")

// Machine runs the trials of one configuration file. It stores the old file before it writes the new one, so each step
// may be interrupted.
type Machine struct {
	Config  string
	Boot    string                // the id of this boot
	Restart func() error          // of instard
	Guard   func(id string) error // starts a process that calls Watch, and outlives this one
}

func (m Machine) read() (*State, error) {
	state := &State{}
	if err := durable.ReadJSON(m.Config+StateSuffix, state); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return state, nil
}

func (m Machine) save(state *State) error { return durable.WriteJSON(m.Config+StateSuffix, state) }

// locked calls a function with the state, while no other process changes that.
func (m Machine) locked(do func(*State) error) error {
	dir, err := os.Open(filepath.Dir(m.Config))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // releases the lock
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", dir.Name(), err)
	}

	state, err := m.read()
	if err != nil {
		return err
	}
	return do(state)
}

// isOpen reports whether the trial with an id is open. The empty id means any.
func (s *State) isOpen(id string) bool { return s.Open != nil && (id == "" || id == s.Open.ID) }

// Begin replaces the file, and restarts instard. If that fails, it undoes the change at once.
func (m Machine) Begin(t Trial) error {
	return m.locked(func(state *State) error {
		current, err := os.ReadFile(m.Config)
		switch {
		case err != nil:
			return err
		case state.Open != nil:
			return fmt.Errorf("a trial of %s is open; end it with instard try -confirm or -undo", state.Open.User)
		case !bytes.Equal(current, t.Before):
			return fmt.Errorf("%s has changed since it was read", m.Config)
		}

		if !bytes.Equal(current, state.Known) {
			if err := durable.WriteFile(m.Config+editedSuffix, current, 0o600); err != nil {
				return err
			}
		}
		if err := m.noteMode(&t); err != nil {
			return err
		}
		if err := m.Guard(t.ID); err != nil {
			return err
		}

		t.Boot, state.Open = m.Boot, &t
		if t.Run != "" {
			state.Known = current
		}
		if err := m.save(state); err != nil {
			return err
		}

		if err := m.install(&t); err != nil {
			return errors.Join(err, m.abandon(state))
		}
		if err := m.Restart(); err != nil {
			return errors.Join(err, m.undo(state, "instard did not start"))
		}
		return nil
	})
}

// othersBits are the permissions of the users that are neither the owner nor in the group.
const othersBits fs.FileMode = 0o007

// noteMode sets the Mode of a trial that takes the access of other users away.
func (m Machine) noteMode(t *Trial) error {
	info, err := os.Stat(m.Config)
	if err != nil {
		return err
	}
	if !t.KeepsReaders && info.Mode()&othersBits != 0 {
		t.Mode = info.Mode()
	}
	return nil
}

// install writes the new file of a trial.
func (m Machine) install(t *Trial) error {
	if err := nodesettings.In(t.DataDir).Announce(t.After, t.User, t.Reason); err != nil {
		return err
	}

	if t.Mode != 0 {
		if err := os.Chmod(m.Config, t.Mode&^othersBits); err != nil {
			return m.explain(err)
		}
	}
	return m.explain(rewrite.File(m.Config, t.After, 0o600))
}

// explain names the usual reasons why root cannot write the file.
func (m Machine) explain(err error) error {
	isProtected := slices.ContainsFunc([]error{syscall.EPERM, syscall.EROFS, syscall.EBUSY}, func(refusal error) bool {
		return errors.Is(err, refusal)
	})
	if isProtected {
		return fmt.Errorf("%s is write-protected; see lsattr and findmnt -T for it: %w", m.Config, err)
	}
	return err
}

// abandon ends a trial whose file could not be written. instard has not read it, and so need not restart.
func (m Machine) abandon(state *State) error {
	m.Restart = func() error { return nil }
	return m.undo(state, "the file could not be written")
}

// Confirm makes the change of a trial permanent.
func (m Machine) Confirm(id string) error {
	return m.locked(func(state *State) error {
		if !state.isOpen(id) {
			return ErrNone
		}
		t := state.Open
		current, err := os.ReadFile(m.Config)
		if err != nil {
			return err
		}
		if !bytes.Equal(current, t.After) {
			return fmt.Errorf("%s has changed during the trial", m.Config)
		}

		state.Open = nil
		switch {
		case t.Run == "": // like an edit by hand
		case t.Reverts:
			state.Known, state.Changes = t.After, state.Changes[:max(0, len(state.Changes)-1)]
		default:
			state.Known, state.Changes = t.After, append(state.Changes, t.Change)
			state.Changes = state.Changes[max(0, len(state.Changes)-maxChanges):]
		}
		return m.save(state)
	})
}

// Undo ends a trial with the old file.
func (m Machine) Undo(id, why string) error {
	return m.locked(func(state *State) error {
		if !state.isOpen(id) {
			return ErrNone
		}
		return m.undo(state, why)
	})
}

func (m Machine) undo(state *State, why string) error {
	t := state.Open

	// These only keep records. A full disk under the data directory must not keep the old file from returning.
	kept := nodesettings.In(t.DataDir)
	_ = kept.Announce(t.Before, t.User, "undone: "+why)
	current, err := os.ReadFile(m.Config)
	isOld := err == nil && bytes.Equal(current, t.Before)
	if err == nil && !isOld {
		_ = durable.WriteFile(m.Config+undoneSuffix, current, 0o600)
		_ = kept.Forget(t.After)
	}

	// The old file may be write-protected. A trial that stayed open for that would later undo an edit by hand.
	if !isOld {
		if err := rewrite.File(m.Config, t.Before, 0o600); err != nil {
			return m.explain(err)
		}
	}
	if t.Mode != 0 {
		_ = os.Chmod(m.Config, t.Mode) // fewer readers are no reason to keep the trial open
	}

	restarted := m.Restart()
	state.Open = nil
	return errors.Join(restarted, m.save(state))
}

// Watch undoes a trial when its time is over, or when the context ends. It returns when the trial has ended.
func (m Machine) Watch(ctx context.Context, id string) error {
	for began, isOver := time.Now(), false; ; _ = retry.Pause(ctx, time.Second) {
		err := m.locked(func(state *State) error {
			isOver = !state.isOpen(id)
			if isOver || ctx.Err() == nil && time.Since(began) < state.Open.Timeout {
				return nil
			}
			return m.undo(state, "the change was not confirmed")
		})
		if err != nil || isOver {
			return err
		}
	}
}

// Recover undoes a trial of an earlier boot. instard calls it before it reads the file. It takes no lock, because the
// holder of that may wait for this start.
func (m Machine) Recover() error {
	state, err := m.read()
	if errors.Is(err, fs.ErrPermission) { // instard does not run as root
		return nil
	}
	if err != nil || state.Open == nil || state.Open.Boot == m.Boot {
		return err
	}

	m.Restart = func() error { return nil }
	return m.undo(state, "the machine has restarted before the change was confirmed")
}
