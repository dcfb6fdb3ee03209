package audit

import (
	"crypto/sha256"
	"encoding/hex"
	"runtime"
	"sync"

	"github.com/instarhq/instar/core"
)

// batch has consecutive records that one worker hashes and decodes.
type batch struct {
	data     []byte // a part of the export; the line end before each record is replaced by its leafPrefix
	frames   []frame
	keys     []byte // memory of the keys of all writes
	subtrees subtrees
	done     chan struct{}
}

// frame is one record of a batch. The export has the leaf hash of each record, so that the altered record can be found.
// The root would only show that one of them was altered.
type frame struct {
	seq        uint64
	offset     int64
	begin, end int // position of the record in data
	name       int // position of its leaf hash in data
	leaf       core.Hash
	claimed    core.Hash // the leaf hash in the export, if altered is set
	altered    bool
	err        error
	time       int64
	ops        []write
}

// write has the parts of an operation that checkWrite needs.
type write struct {
	key    []byte // kind\x00id
	ifSeq  uint64
	delete bool
}

// records verifies all records. One goroutine reads them, one per processor hashes and decodes them, and this one makes
// the remaining checks in the order of the records.
func (v *verification) records() error {
	workers := runtime.GOMAXPROCS(0)
	work := make(chan *batch, workers)
	ordered := make(chan *batch, 2*workers)
	free := make(chan *batch, 2*workers+2)
	stop := make(chan struct{})
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			var view View
			for b := range work {
				b.check(&view)
				close(b.done)
			}
		})
	}
	var readErr error
	group.Go(func() {
		defer close(ordered)
		defer close(work)
		readErr = v.read(work, ordered, free, stop)
	})
	var err error
	for b := range ordered {
		<-b.done
		if err == nil {
			if err = v.conclude(b); err != nil {
				close(stop)
			}
		}
		select {
		case free <- b:
		default:
		}
	}
	group.Wait()
	if err != nil {
		return err
	}
	return readErr
}

// read splits the export into batches. After an error it still passes on the records before it, because the first
// mistake may be in one of them.
func (v *verification) read(work, ordered chan<- *batch, free <-chan *batch, stop <-chan struct{}) error {
	c := cutter{export: v.in, next: 1, records: v.header.records, at: v.in.offset}
	for c.next <= c.records {
		select {
		case <-stop:
			return nil
		default:
		}
		var b *batch
		select {
		case b = <-free:
		default:
			b = &batch{data: make([]byte, 0, batchBytes)}
		}
		b.done = make(chan struct{})
		err := c.fill(b)
		ordered <- b
		work <- b
		if err != nil {
			return err
		}
	}
	c.finish()
	return v.readEnd()
}

// check makes the checks that do not depend on other batches.
func (b *batch) check(view *View) {
	b.keys, b.subtrees.roots = b.keys[:0], b.subtrees.roots[:0]
	for i := range b.frames {
		f := &b.frames[i]
		if i == 0 {
			b.subtrees.next = f.seq - 1
		}
		f.leaf = sha256.Sum256(b.data[f.begin-1 : f.end]) // like LeafHash, without copying the record
		b.subtrees.append(f.leaf)
		f.altered, f.err, f.ops = false, nil, f.ops[:0]
		if name := b.data[f.name : f.name+hex.EncodedLen(len(f.leaf))]; !isHex(name, &f.leaf) {
			f.explainHash(name)
			continue
		}
		f.err = view.Scan(b.data[f.begin:f.end])
		if f.err != nil {
			continue
		}
		f.time = view.Time
		for j := range view.Ops {
			op := &view.Ops[j]
			begin := len(b.keys) // if append moves keys, earlier writes still refer to the old memory
			b.keys = append(append(append(b.keys, op.Kind...), 0), op.ID...)
			f.ops = append(f.ops, write{key: b.keys[begin:], ifSeq: op.IfSeq, delete: op.Delete})
		}
	}
}

// isHex reports whether text is the hash in lower-case hexadecimal.
func isHex(text []byte, hash *core.Hash) bool {
	text = text[:2*len(hash)]
	for i, b := range hash {
		if text[2*i] != hexDigits[b>>4] || text[2*i+1] != hexDigits[b&15] {
			return false
		}
	}
	return true
}

// explainHash records why the leaf hash in the export is not that of the record: the record was altered, or the text is
// not a hash.
func (f *frame) explainHash(name []byte) {
	_, err := hex.Decode(f.claimed[:], name)
	f.altered = err == nil && isHex(name, &f.claimed)
	if !f.altered {
		f.err = corrupt("%q is not a valid leaf hash: it must have 64 digits 0-9 and a-f", name)
	}
}
