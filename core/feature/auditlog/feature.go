package auditlog

import (
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/state"
)

// Store has the records of the log, their proofs, and the earlier versions of objects.
type Store interface {
	core.Reader
	core.Feed
	core.Log
}

// Config configures the feature. All fields are required.
type Config struct {
	State   *state.State
	Store   Store
	Signer  note.Signer // signs tree heads, proofs, exports and reports
	Key     string      // the public key of Signer
	Node    string
	Version string // of instard
	Dir     string // the credentials of this node, one directory for each stream
	// Open returns the receiver of a stream, usually with receiver.Open.
	Open   func(core.Stream, receiver.Credentials) (receiver.Receiver, error)
	Now    func() time.Time // the clock of intervals
	Wall   func() time.Time // the clock of records
	Logger hclog.Logger
}

// Feature has the commands, loops and routes of the audit log.
type Feature struct {
	Config
	Progress Progress // for metrics
}

// New returns the feature.
func New(config Config) *Feature { return &Feature{Config: config} }
