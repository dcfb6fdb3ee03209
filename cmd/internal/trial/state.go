// Package trial changes the configuration file of a machine so that the machine undoes the change by itself, unless it
// is confirmed in time. instard runs trials. The client only reads their state, over ssh.
package trial

import (
	"io/fs"
	"time"
)

// The suffixes of the files beside the configuration. Only root can read them, because they may have credentials.
const (
	StateSuffix  = ".trials" // a State as JSON
	undoneSuffix = ".undone" // the file of the last trial that was undone
	editedSuffix = ".edited" // the last replaced file that a person has written, with its comments
)

// maxChanges and the current file are as many files as a node keeps the drivers of.
const maxChanges = 4

// State is what a machine knows of its trials.
type State struct {
	Open    *Trial   `json:"open,omitempty"`
	Changes []Change `json:"changes,omitempty"` // the confirmed ones, oldest first
	// Known is the file as instar cluster configure has last left it. What differs from it was edited by hand.
	Known []byte `json:"known,omitempty"`
}

// Last returns the newest confirmed change, or the zero value.
func (s *State) Last() Change {
	if len(s.Changes) == 0 {
		return Change{}
	}
	return s.Changes[len(s.Changes)-1]
}

// Change is one replacement of the file.
type Change struct {
	// Run is the same on all machines that got the change together. A later one is greater. Empty: a trial by hand.
	Run    string `json:"run,omitempty"`
	Before []byte `json:"before"`
}

// Request asks for a trial.
type Request struct {
	ID string `json:"id"`
	Change
	After   []byte        `json:"after"`
	Reverts bool          `json:"reverts,omitempty"` // it takes the last change back
	Timeout time.Duration `json:"timeout"`
	Reason  string        `json:"reason,omitempty"`
	// KeepsReaders: After has no new credential. Otherwise other users than the owner and the group lose their access.
	KeepsReaders bool `json:"keeps_readers,omitempty"`
}

// Trial is a change that is not confirmed yet.
type Trial struct {
	Request
	User    string `json:"user"`
	Boot    string `json:"boot"`
	DataDir string `json:"data_dir"`
	// Mode is that of the old file, if the trial changes it.
	Mode fs.FileMode `json:"mode,omitempty"`
}

// Problem is a reason why a machine refuses a file.
type Problem struct {
	Line    int    `json:"line,omitempty"` // 0: unknown
	Message string `json:"message"`
	// Setting is the path of the block or attribute that would keep a service from starting, such as "volumes".
	Setting string `json:"setting,omitempty"`
}
