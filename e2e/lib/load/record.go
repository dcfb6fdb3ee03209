package load

import (
	"sync"
	"time"
)

// Outcome is the result of a request.
type Outcome uint8

// The outcomes. All except OK are failures.
const (
	OK             Outcome = iota
	BadStatus              // a response with another status than 2xx (WebSocket: 101)
	TransportError         // refused, reset, closed without a response, or timeout
	Truncated              // the body of the response was incomplete
	WrongBody              // complete, but with unexpected content
	NotSent                // too many open requests
)

var outcomeNames = [...]string{"ok", "bad status", "transport error", "truncated body", "wrong body", "not sent"}

// String returns the name of the outcome in reports.
func (o Outcome) String() string { return outcomeNames[o] }

// MarshalText implements encoding.TextMarshaler.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// NoRevision is the revision of a response without that header.
const NoRevision = -1

// Record is a request. Times are relative to the start of the run.
type Record struct {
	Kind     Kind
	Outcome  Outcome
	Status   uint16 // 0: no response
	Revision int32  // of the response, or NoRevision

	Intended  time.Duration // the planned start
	Begin     time.Duration // the actual start, which can be later if a connection is needed first
	FirstByte time.Duration // of the response; 0: none
	End       time.Duration
	Paused    time.Duration // the time that pacing the body has taken

	detail uint32 // 1 + index in the details of the book; 0: none
}

// Latency returns the time from the planned start to the end, without pacing.
func (r *Record) Latency() time.Duration { return r.End - r.Intended - r.Paused }

// book collects the records of a run.
type book struct {
	mu      sync.Mutex
	records []Record
	failed  int
	details []string
	index   map[string]uint32

	sessions, moved, lost int // WebSocket sessions: opened, properly closed by the server, lost
	repeated              int // HTTP/2 requests that were sent twice, as the protocol allows after GOAWAY
}

// maxDetails is the maximum number of different error texts.
const maxDetails = 1000

func (b *book) add(r Record, detail string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.Outcome != OK {
		b.failed++
		r.detail = b.detail(detail)
	}
	b.records = append(b.records, r)
}

func (b *book) detail(text string) uint32 {
	if i, ok := b.index[text]; ok {
		return i
	}
	if len(b.details) == maxDetails {
		return 0
	}
	if b.index == nil {
		b.index = make(map[string]uint32)
	}
	b.details = append(b.details, text)
	b.index[text] = uint32(len(b.details))
	return b.index[text]
}

func (b *book) full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.records) >= MaxRecords
}

func (b *book) count(what *int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*what++
}
