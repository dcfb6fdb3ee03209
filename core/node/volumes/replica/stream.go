package replica

import (
	"errors"
	"io"
	"net/http/httputil"

	"github.com/klauspost/compress/s2"
)

// streamBlock is how much of a stream is compressed, sent and unpacked at once. btrfs writes a few KiB at a time, and
// passing on each piece would wake four programs for it.
const streamBlock = 256 << 10

// writeStream sends what write produces. It is compressed, and comes in chunks, so that the reader can tell its end
// from a broken connection. After an error the stream has no end.
func writeStream(conn io.Writer, write func(io.Writer) error) error {
	chunks := httputil.NewChunkedWriter(conn)
	packed := s2.NewWriter(chunks, s2.WriterConcurrency(1), s2.WriterBlockSize(streamBlock))
	err := errors.Join(write(packed), packed.Close())
	if err != nil {
		return err
	}
	return chunks.Close()
}

// stream reads what writeStream has sent.
type stream struct {
	unpacked *s2.Reader
	chunks   checkedReader
}

func readStream(conn io.Reader) *stream {
	s := &stream{chunks: checkedReader{Reader: httputil.NewChunkedReader(conn)}}
	s.unpacked = s2.NewReader(&s.chunks, s2.ReaderMaxBlockSize(streamBlock))
	return s
}

// broken returns why the connection has ended too early; nil if it has not.
func (s *stream) broken() error {
	if errors.Is(s.chunks.end, io.EOF) {
		return nil
	}
	return s.chunks.end
}

// checkedReader remembers how its reader has ended.
type checkedReader struct {
	io.Reader
	end error
}

func (r *checkedReader) Read(buffer []byte) (n int, err error) {
	n, r.end = r.Reader.Read(buffer)
	return n, r.end
}
