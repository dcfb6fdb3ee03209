package audit

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"

	"github.com/instarhq/instar/core"
)

// exportHeader is the part of an export before the records.
type exportHeader struct {
	origin      string
	records     uint64
	checkpoints []string
}

// exportReader reads an export line by line. It keeps the position for error messages.
type exportReader struct {
	in     *bufio.Reader
	offset int64 // of the next byte
	line   int64 // offset of the last line read
}

func newExportReader(r io.Reader) *exportReader {
	return &exportReader{in: bufio.NewReaderSize(r, 256<<10)}
}

// next returns the next line without its newline. The slice is valid until the next read.
func (e *exportReader) next() ([]byte, error) {
	e.line = e.offset
	line, err := e.in.ReadSlice('\n')
	e.offset += int64(len(line))
	switch {
	case err == nil:
		return line[:len(line)-1], nil
	case errors.Is(err, io.EOF):
		return nil, corrupt("the export is cut off at byte %d", e.offset)
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, corrupt("byte %d: a line without an end: this is not an export of instar", e.line)
	}
	return nil, fmt.Errorf("read export at byte %d: %w", e.offset, err)
}

// body reads n bytes and a newline, and appends the bytes to buf. If it fails, it returns buf unchanged.
func (e *exportReader) body(buf []byte, n int) ([]byte, error) {
	begin := len(buf)
	grown := slices.Grow(buf, n+1)[:begin+n+1]
	got, err := io.ReadFull(e.in, grown[begin:])
	e.offset += int64(got)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return buf, corrupt("the export is cut off at byte %d", e.offset)
	case err != nil:
		return buf, fmt.Errorf("read export at byte %d: %w", e.offset, err)
	case grown[begin+n] != '\n':
		return buf, corrupt("byte %d: the length in the line at byte %d is wrong: no line end after %d bytes",
			e.offset-1, e.line, n)
	}
	return grown[:begin+n], nil
}

func (e *exportReader) header() (exportHeader, error) {
	var h exportHeader
	line, err := e.next()
	if err != nil {
		return h, err
	}
	format, ok := bytes.CutPrefix(line, []byte(exportMagic))
	if ok && bytes.HasSuffix(line, []byte("\r")) || bytes.HasPrefix(line, []byte("\xFF\xFE")) ||
		bytes.HasPrefix(line, []byte("\uFEFF")) {
		return h, core.Errorf(core.CodeCorrupt, "the line ends or the encoding of the export were changed").
			WithHint(
				"an export is binary: write it with `instar audit export FILE`, and copy it unchanged, for example in an archive")
	}
	if !ok {
		return h, corrupt("this is not an export of instar: it does not begin with %q", exportMagic)
	}
	if string(format) != strconv.Itoa(ExportFormat) {
		return h, core.Errorf(core.CodeUnsupported, "export is in format %q, this instar reads format %d",
			format, ExportFormat).
			WithHint("verify it with the version of instar that wrote it, or a newer one")
	}
	line, err = e.next()
	if err != nil {
		return h, err
	}
	origin, ok := bytes.CutPrefix(line, []byte("origin "))
	if !ok || len(origin) == 0 {
		return h, corrupt("byte %d: want the line \"origin NAME\"", e.line)
	}
	h.origin = string(origin)
	line, err = e.next()
	if err != nil {
		return h, err
	}
	count, ok := bytes.CutPrefix(line, []byte("records "))
	h.records, err = strconv.ParseUint(string(count), 10, 64)
	if !ok || err != nil {
		return h, corrupt("byte %d: want the line \"records COUNT\"", e.line)
	}
	err = e.checkpoints(&h)
	return h, err
}

// checkpoints reads all checkpoints. It stops before the first other line.
func (e *exportReader) checkpoints(h *exportHeader) error {
	const word = "checkpoint "
	for {
		peek, err := e.in.Peek(len(word))
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return fmt.Errorf("read export at byte %d: %w", e.offset, err)
		case string(peek) == word:
		case len(h.checkpoints) == 0:
			return corrupt("byte %d: the export has no checkpoint, or is cut off here", e.offset)
		default:
			return nil
		}
		line, err := e.next()
		if err != nil {
			return err
		}
		size, err := strconv.Atoi(string(line[len(word):]))
		if err != nil || size < 0 || size > maxCheckpoint {
			return corrupt("byte %d: %q is not a valid length of a checkpoint", e.line, line[len(word):])
		}
		text, err := e.body(nil, size)
		if err != nil {
			return err
		}
		h.checkpoints = append(h.checkpoints, string(text))
	}
}

// recordLine parses "record SEQ LENGTH LEAFHASH". name is the position of the hash in the line.
func (e *exportReader) recordLine(line []byte) (seq uint64, size, name int, err error) {
	const word = "record "
	bad := func() (uint64, int, int, error) {
		return 0, 0, 0, corrupt("byte %d: want the line \"record SEQ LENGTH LEAFHASH\", have %.80q", e.line, line)
	}
	if len(line) < len(word) || string(line[:len(word)]) != word {
		return bad()
	}
	seq, rest, ok := cutNumber(line[len(word):])
	if !ok {
		return bad()
	}
	length, rest, ok := cutNumber(rest)
	if !ok || len(rest) != hex.EncodedLen(len(core.Hash{})) {
		return bad()
	}
	if length > core.MaxTxnBytes {
		return 0, 0, 0, corrupt("byte %d: record of %d bytes, a record has at most %d", e.line, length, core.MaxTxnBytes)
	}
	return seq, int(length), len(line) - len(rest), nil //nolint:gosec // bounded by MaxTxnBytes
}

func cutNumber(line []byte) (n uint64, rest []byte, ok bool) {
	i := 0
	for ; i < len(line) && i < 19 && line[i] >= '0' && line[i] <= '9'; i++ {
		n = n*10 + uint64(line[i]-'0')
	}
	if i == 0 || i == len(line) || line[i] != ' ' {
		return 0, nil, false
	}
	return n, line[i+1:], true
}

// ExportRecords yields the records of an export. It does not verify them, as VerifyExport does.
func ExportRecords(r io.Reader) iter.Seq2[core.Record, error] {
	return func(yield func(core.Record, error) bool) {
		in := newExportReader(r)
		header, err := in.header()
		if err != nil {
			yield(core.Record{}, err)
			return
		}
		for range header.records {
			record, err := in.record()
			if !yield(record, err) || err != nil {
				return
			}
		}
	}
}

func (e *exportReader) record() (core.Record, error) {
	line, err := e.next()
	if err != nil {
		return core.Record{}, err
	}
	seq, size, _, err := e.recordLine(line)
	if err != nil {
		return core.Record{}, err
	}
	raw, err := e.body(nil, size)
	if err != nil {
		return core.Record{}, err
	}
	return DecodeRecord(seq, raw)
}
