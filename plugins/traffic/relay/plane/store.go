package plane

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// The files of the desired state. The driver writes them.
const (
	desiredFile  = "desired.json"
	changePrefix = "change-" // change-SERIES-GENERATION.json has a plan.Change that came after desiredFile
)

// Desired is the desired state of a relay.
type Desired struct {
	Settings   plan.Settings `json:"settings"`
	Generation uint64        `json:"generation"` // of the plan; 0 if there is no plan yet
	Plan       plan.Plan     `json:"plan"`
	// Series names the changes that belong to this file. Those of an earlier file may be left after a crash.
	Series string `json:"series,omitempty"`
}

// Save writes the whole desired state into a state directory.
func Save(dir string, d Desired) error {
	d.Series = rand.Text()
	if err := durable.WriteJSON(filepath.Join(dir, desiredFile), d); err != nil {
		return err
	}
	removeChanges(dir)
	return nil
}

func removeChanges(dir string) {
	names, _ := fs.Glob(os.DirFS(dir), changePrefix+"*") // the pattern is valid
	for _, name := range names {
		_ = os.Remove(filepath.Join(dir, name)) // else it is ignored
	}
}

// Store is the desired state of a state directory, as of the last Refresh.
type Store struct {
	Desired   // its plan has no endpoints
	Endpoints plan.Endpoints

	dir     string
	file    fs.FileInfo // of desiredFile; nil: it must be read
	changes int         // number of ids in the changes after that file
}

// NewStore returns an empty Store.
func NewStore(dir string) *Store { return &Store{dir: dir, Endpoints: plan.NewEndpoints()} }

// Refresh reads what was written since the last call. It returns the ids of the changed endpoints, or reports that
// anything may have changed. After an error the Store is unchanged.
func (s *Store) Refresh() (ids []string, isNew bool, err error) {
	for {
		next, file := *s, s.stat()
		isNew = s.file == nil || !isSame(file, s.file)
		if isNew {
			next = Store{dir: s.dir, file: file}
			err := durable.ReadJSON(filepath.Join(s.dir, desiredFile), &next.Desired)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, false, err
			}
			next.Plan, next.Endpoints = next.Plan.Split()
		}
		changes, err := next.readChanges()
		if err != nil {
			return nil, false, err
		}
		if !isSame(file, s.stat()) {
			continue // Save has removed changes meanwhile
		}
		for _, c := range changes {
			next.Endpoints.Apply(c)
			next.Generation++
			ids = append(ids, c.IDs...)
		}
		next.changes += len(ids)
		*s = next
		return ids, isNew, nil
	}
}

// stat returns nil if the file is missing. Reading it reports other errors.
func (s *Store) stat() fs.FileInfo {
	file, _ := os.Stat(filepath.Join(s.dir, desiredFile))
	return file
}

func isSame(a, b fs.FileInfo) bool {
	return a == nil && b == nil || os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}

func (s *Store) changePath(generation uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s%s-%d.json", changePrefix, s.Series, generation))
}

func (s *Store) readChanges() (changes []plan.Change, err error) {
	for generation := s.Generation + 1; ; generation++ {
		var c plan.Change
		err := durable.ReadJSON(s.changePath(generation), &c)
		if errors.Is(err, fs.ErrNotExist) {
			return changes, nil
		}
		if err != nil {
			return nil, err
		}
		changes = append(changes, c)
	}
}

// Forget makes the next Refresh read everything. Two files can have the same inode, time and size, so a process that
// knows of a Save calls it.
func (s *Store) Forget() { s.file = nil }

// Whole returns the desired state with its endpoints.
func (s *Store) Whole() Desired {
	d := s.Desired
	d.Plan = d.Plan.With(s.Endpoints)
	return d
}

// Save replaces the desired state.
func (s *Store) Save(d Desired) error {
	s.Forget()
	return Save(s.dir, d)
}

// Add writes the next generation. When the changes have outgrown the plan, it writes the whole state instead.
func (s *Store) Add(c plan.Change) (isWhole bool, err error) {
	if s.Series != "" && s.changes <= len(s.Endpoints.Serves)+len(s.Endpoints.Reaches) {
		return false, durable.WriteJSON(s.changePath(s.Generation+1), c)
	}
	s.Endpoints.Apply(c)
	s.Generation++
	return true, s.Save(s.Whole())
}

// Compact writes the changes into desiredFile, which is all that an earlier version reads.
func (s *Store) Compact() error {
	if _, _, err := s.Refresh(); err != nil || s.changes == 0 {
		return err
	}
	return s.Save(s.Whole())
}
