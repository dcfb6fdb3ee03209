package auditlog

import (
	"maps"
	"sync"
	"time"
)

// Figures are the metrics of a stream on this node, while it is the leader.
type Figures struct {
	Seq      uint64    // the receiver has all records up to this one
	Oldest   time.Time // the time of the oldest record that it lacks; zero: it has all
	Failures uint64    // failed attempts
}

// Progress has the figures of all streams. The zero Progress is ready for use. Safe for concurrent use.
type Progress struct {
	mu      sync.Mutex
	streams map[string]Figures
}

// Streams returns the figures by the names of the streams.
func (p *Progress) Streams() map[string]Figures {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.streams)
}

func (p *Progress) update(name string, change func(*Figures)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams == nil {
		p.streams = map[string]Figures{}
	}
	f := p.streams[name]
	change(&f)
	p.streams[name] = f
}

func (p *Progress) forget(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.streams, name)
}
