package trial

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAConfirmedFileStays(t *testing.T) {
	watch := func(t *testing.T, m Machine) error { return m.Watch(t.Context(), "a") }
	for name, c := range map[string]struct {
		after, want string
		then        func(*testing.T, Machine) error
	}{
		"no confirmation": {"new", "old", watch},
		"no start":        {"broken", "old", func(*testing.T, Machine) error { return nil }},
		"undone":          {"new", "old", func(_ *testing.T, m Machine) error { return m.Undo("", "") }},
		"confirmed after a restart of instard": {"new", "new", func(t *testing.T, m Machine) error {
			return errors.Join(m.Recover(), m.Confirm("a"), watch(t, m))
		}},
		"a power cut": {"new", "old", func(_ *testing.T, m Machine) error {
			m.Boot = "second"
			return errors.Join(m.Recover(), m.Restart())
		}},
		"another operator": {"new", "old", func(t *testing.T, m Machine) error {
			other := Trial{Request: Request{ID: "b", Change: Change{Before: []byte("new")}}, DataDir: t.TempDir()}
			if m.Begin(other) == nil || m.Confirm("b") == nil {
				t.Error("a second trial is accepted")
			}
			return watch(t, m)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, running := t.TempDir(), []byte("old")
				file := filepath.Join(dir, "linked")
				m := Machine{Config: filepath.Join(dir, "instard.hcl"), Boot: "first", Guard: func(string) error { return nil }}
				m.Restart = func() (err error) {
					running, err = os.ReadFile(file)
					if string(running) == "broken" {
						return errors.New("it does not start")
					}
					return err
				}
				if err := errors.Join(os.WriteFile(file, running, 0o640), os.Symlink(file, m.Config)); err != nil {
					t.Fatal(err)
				}

				request := Request{ID: "a", Change: Change{Run: "1", Before: running}, After: []byte(c.after), Timeout: time.Minute}
				if err := m.Begin(Trial{Request: request, DataDir: dir}); (err != nil) != (c.after == "broken") {
					t.Fatalf("Begin: %v", err)
				}
				if err := c.then(t, m); err != nil {
					t.Fatal(err)
				}

				if err := m.Confirm("a"); !errors.Is(err, ErrNone) {
					t.Errorf("a late confirmation: %v", err)
				}
				if stored, _ := os.ReadFile(m.Config); string(stored) != c.want || string(running) != c.want {
					t.Errorf("the file is %q, and instard runs %q; want %q", stored, running, c.want)
				}
			})
		})
	}
}
