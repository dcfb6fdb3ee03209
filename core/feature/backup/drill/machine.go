package drill

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/state"
)

// engineSockets lead to the private engine of a sandbox.
var engineSockets = []string{"/run/docker.sock", "/var/run/docker.sock"}

// describe notes all that a sandbox replaces, drops or borrows for the spec of a service.
func (o *Order) describe(r state.Reader, s *Service) {
	driver := o.Drivers.Of(&s.Spec)
	needs := unsaved.InSpec(driver, &s.Spec, &o.Backup, func(m core.Mount) []byte { return o.config(r, m) })
	for i, need := range needs {
		s.borrow(need)
		if slices.Contains(s.Borrowed, need.Path) {
			needs[i].Text += " of this machine"
		}
	}
	if driver.Can(core.CapProcesses) {
		for _, dir := range unsaved.SearchPath(&s.Spec) {
			s.Borrowed = append(s.Borrowed, sandbox.Installation(dir)...)
		}
	}
	s.NoteUnsaved(needs)

	if s.IsOpen() {
		var t tamer
		spec := s.Spec
		t.service(driver, &spec, "")
		s.Note(t.remarks...)
	}
}

func (o *Order) config(r state.Reader, m core.Mount) []byte {
	stored, exists := state.Configs.Get(r, core.ConfigID(m.Config, m.Digest))
	if exists || o.Change == nil {
		return stored.Data
	}

	for _, c := range o.Change.Set.Configs {
		if c.Digest == m.Digest {
			return c.Data
		}
	}
	return nil
}

// NoteUnsaved names what the service needs, and no backup has.
func (s *Service) NoteUnsaved(needs []unsaved.Need) {
	for _, u := range unsaved.List(s.Service, needs) {
		s.Note(u.Sentence())
	}
}

// borrow lets the service see what it reads or runs on this machine. It never sees what it writes.
func (s *Service) borrow(need unsaved.Need) {
	info, err := os.Stat(need.Path)
	switch {
	case need.Kind == unsaved.Other:
	case need.Kind == unsaved.Program:
		s.Borrowed = append(s.Borrowed, programFiles(need.Path)...)
	case slices.Contains(engineSockets, need.Path):
		s.Note(need.Path + " led to the engine of the sandbox")
	case need.Kind == unsaved.Data:
		s.Skip("a sandbox gets no live data, such as " + need.Path)
	case err != nil:
		s.Skip("it reads " + need.Path + ", which is neither in the backup nor on this machine")
	case info.Mode().Type() == fs.ModeSocket:
		s.Skip("a sandbox does not reach the socket " + need.Path)
	default:
		s.Borrowed = append(s.Borrowed, need.Path)
	}
}

// programFiles returns a program with its libraries.
func programFiles(program string) []string {
	target, err := filepath.EvalSymlinks(program)
	if err != nil {
		return nil // its instance fails, and says why
	}

	files := []string{program}
	for _, dir := range []string{filepath.Dir(program), filepath.Dir(target)} {
		if slices.Contains([]string{"bin", "sbin"}, filepath.Base(dir)) {
			files = append(files, sandbox.Installation(dir)...)
		}
	}
	return files
}
