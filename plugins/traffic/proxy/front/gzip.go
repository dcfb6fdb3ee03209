package front

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
)

// compressor compresses a body part by part.
type compressor struct {
	gzip *gzip.Writer
	out  bytes.Buffer
}

var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return &compressor{gzip: w}
}}

// newCompressor returns one of compressors, to which the caller returns it.
func newCompressor() *compressor {
	c := compressors.Get().(*compressor)
	c.gzip.Reset(&c.out)
	return c
}

// compress returns all of a part, so that streams are not delayed. The result is valid until the next call.
func (c *compressor) compress(part []byte, last bool) []byte {
	c.out.Reset()
	_, _ = c.gzip.Write(part) // writes to a buffer cannot fail
	if last {
		_ = c.gzip.Close()
	} else {
		_ = c.gzip.Flush()
	}
	return c.out.Bytes()
}

// relayCompressed is relayBody with gzip.
func (p *attempt) relayCompressed(head []byte, chunked bool) error {
	c := newCompressor()
	defer compressors.Put(c)
	out, body := bytes.Clone(head), p.x.body()
	for wait := false; ; wait = true {
		n, err := gather(body, p.buf[:], wait)
		done := body.Done()
		part := c.compress(p.buf[:n], done)
		p.x.noteBytes(len(part))
		if chunked {
			out = fmt.Appendf(out, "%x\r\n%s\r\n", len(part), part)
		} else {
			out = append(out, part...)
		}
		if done && chunked {
			out = http1.AppendLastChunk(out, body.Trailer)
		}
		p.write.push(p.nc, time.Now())
		if !p.writePart(out, done) {
			return errClient
		}
		if done {
			return nil
		}
		if err != nil {
			return err
		}
		out = out[:0]
	}
}
