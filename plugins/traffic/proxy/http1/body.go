package http1

import (
	"bytes"
	"errors"
	"io"
)

// Limits of chunked bodies, so that neither chunk extensions nor trailers can be used to make the proxy
// read without end.
const (
	maxChunkLine = 4096
	maxTrailer   = 16 << 10
)

// ErrBody is a chunked body that is not well formed.
var ErrBody = errors.New("malformed chunked body")

// Body reads one message's body without its framing. It returns io.EOF at the proper end and
// io.ErrUnexpectedEOF if the connection ends before.
type Body struct {
	src     *Reader
	left    int64 // of the body or of the chunk
	chunked bool
	toEOF   bool // the body ends with the connection
	done    bool
	first   bool    // no chunk was read yet
	lenient bool    // lines may end in LF alone
	Trailer []Field // after io.EOF of a chunked body; point into the reader's buffer
}

// Reset makes b read a body of the given framing from src.
func (b *Body) Reset(src *Reader, length int64, chunked bool) {
	*b = Body{src: src, left: length, chunked: chunked, first: true, Trailer: b.Trailer[:0]}
	switch {
	case chunked:
		b.left = 0
	case length < 0:
		b.toEOF = true
	default:
		b.done = length == 0
	}
}

// ResetResponse is Reset for the body of a response, which is read as leniently as its head.
func (b *Body) ResetResponse(src *Reader, r *Response) {
	b.Reset(src, r.Length, r.Chunked)
	b.lenient = true
}

// Done says whether the whole body was read.
func (b *Body) Done() bool { return b.done }

// Ready reports whether Read can return without waiting for the connection.
func (b *Body) Ready() bool {
	buf := b.src.Bytes()
	if b.done || len(buf) == 0 || !b.chunked || b.left > 0 {
		return !b.done && len(buf) > 0
	}
	if !b.first {
		if len(buf) < 3 {
			return false
		}
		if buf[0] == '\n' {
			buf = buf[1:]
		} else {
			buf = buf[2:]
		}
	}
	end := bytes.IndexByte(buf, '\n')
	if end < 0 {
		return false
	}
	rest := buf[end+1:]
	if buf[0] != '0' {
		return len(rest) > 0
	}
	if size, err := parseChunkLine(buf[:end], b.lenient); err != nil || size > 0 { // leading zeros
		return len(rest) > 0
	}
	// It may be the last chunk, whose trailer must also be complete.
	return b.emptyLine(rest) > 0 || HeadEnd(rest, 0) > 0 || b.lenient && ResponseEnd(rest, 0) > 0
}

// Raw says how many of the next bytes on the connection itself certainly belong to the body as they are: 0
// while there are buffered ones, or framing comes first.
func (b *Body) Raw() int64 {
	if b.done || b.toEOF || b.src.Buffered() > 0 {
		return 0
	}
	return b.left
}

// Advance records that n <= Raw bytes of the body were taken from the connection past this reader.
func (b *Body) Advance(n int) {
	b.left -= int64(n)
	b.done = b.left == 0 && !b.chunked
}

// Read reads some of the body.
func (b *Body) Read(p []byte) (int, error) {
	if b.done {
		return 0, io.EOF
	}
	if b.toEOF {
		n, err := b.src.Read(p)
		b.done = errors.Is(err, io.EOF)
		return n, err
	}
	if b.chunked && b.left == 0 {
		if err := b.nextChunk(); err != nil {
			return 0, err
		}
	}
	if int64(len(p)) > b.left {
		p = p[:b.left]
	}
	n, err := b.src.Read(p)
	b.left -= int64(n)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if b.left == 0 && err == nil && !b.chunked {
		b.done = true
	}
	return n, err
}

// nextChunk reads the line of the next chunk, and the trailer after the last one, then io.EOF.
func (b *Body) nextChunk() error {
	if !b.first {
		if err := b.endOfData(); err != nil {
			return err
		}
	}
	b.first = false
	line, err := b.line(maxChunkLine)
	if err != nil {
		return err
	}
	size, err := parseChunkLine(line[:len(line)-1], b.lenient)
	if err != nil {
		return err
	}
	b.src.Discard(len(line))
	if size > 0 {
		b.left = size
		return nil
	}
	if err := b.trailer(); err != nil {
		return err
	}
	b.done = true
	return io.EOF
}

// endOfData reads the end of the line that a chunk's data stands on.
func (b *Body) endOfData() error {
	if err := b.need(1); err != nil {
		return err
	}
	if b.lenient && b.src.Bytes()[0] == '\n' {
		b.src.Discard(1)
		return nil
	}
	if err := b.need(2); err != nil {
		return err
	}
	if crlf := b.src.Bytes(); crlf[0] != '\r' || crlf[1] != '\n' {
		return ErrBody
	}
	b.src.Discard(2)
	return nil
}

// parseChunkLine reads "1f;extension CR", or without the CR. Extensions are dropped, as RFC 9112 section 7.1.1 allows.
func parseChunkLine(line []byte, lenient bool) (int64, error) {
	line = bytes.TrimSuffix(line, []byte("\r"))
	var size int64
	digits := 0
	for ; digits < len(line); digits++ {
		d := unhex(line[digits])
		if d < 0 {
			break
		}
		if size >= 1<<56 || digits == 15 && !lenient { // a server may write any number of zeros before it
			return 0, ErrBody
		}
		size = size<<4 | int64(d)
	}
	// White space may only end the line: between the size and ';' net/http refuses it as well.
	rest := line[digits:]
	if digits == 0 || len(rest) > 0 && rest[0] != ';' && len(trim(rest)) > 0 || !ValidValue(rest) {
		return 0, ErrBody
	}
	return size, nil
}

func (b *Body) trailer() error {
	start := 0
	for {
		buf := b.src.Bytes()
		if n := b.emptyLine(buf); n > 0 {
			b.src.Discard(n)
			return nil
		}
		end := HeadEnd(buf, start)
		if b.lenient {
			end = ResponseEnd(buf, start)
		}
		if end > 0 {
			err := b.readTrailer(buf[:end])
			b.src.Discard(end)
			return err
		}
		if len(buf) > maxTrailer || !b.lenient && BareLF(buf, start) {
			return ErrBody
		}
		start = len(buf)
		if err := b.fill(maxTrailer + maxChunkLine); err != nil {
			return err
		}
	}
}

// emptyLine returns how long the empty line is that buf begins with, or 0.
func (b *Body) emptyLine(buf []byte) int {
	switch {
	case len(buf) >= 2 && buf[0] == '\r' && buf[1] == '\n':
		return 2
	case b.lenient && len(buf) > 0 && buf[0] == '\n':
		return 1
	}
	return 0
}

func (b *Body) readTrailer(fields []byte) (err error) {
	b.Trailer, err = parseFields(fields, b.Trailer[:0])
	if err == nil {
		return nil
	}
	if clean, ok := canonicalFields(nil, fields); ok && b.lenient {
		b.Trailer, err = parseFields(clean, b.Trailer[:0])
		if err == nil {
			return nil
		}
	}
	return ErrBody
}

// line returns the next line with its end, not consumed.
func (b *Body) line(limit int) ([]byte, error) {
	for seen := 0; ; {
		buf := b.src.Bytes()
		if i := bytes.IndexByte(buf[seen:], '\n'); i >= 0 {
			i += seen
			if i == 0 || buf[i-1] != '\r' && !b.lenient || i > limit {
				return nil, ErrBody
			}
			return buf[:i+1], nil
		}
		seen = len(buf)
		if seen > limit {
			return nil, ErrBody
		}
		if err := b.fill(limit + 4096); err != nil {
			return nil, err
		}
	}
}

func (b *Body) need(n int) error {
	for b.src.Buffered() < n {
		if err := b.fill(maxChunkLine); err != nil {
			return err
		}
	}
	return nil
}

func (b *Body) fill(limit int) error {
	err := b.src.Fill(limit)
	switch {
	case errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	case errors.Is(err, ErrBufferFull):
		return ErrBody
	}
	return err
}
