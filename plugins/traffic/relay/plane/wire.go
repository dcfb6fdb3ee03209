package plane

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

const (
	// headSize is the size of a frame's header, which has the frame's length.
	headSize = 4
	// maxFrame is the largest length of a frame.
	maxFrame = 1 << 20
)

// wire is a connection between two relays. It carries one stream after the other, so that a new stream needs no
// handshake. A stream is a request, a reply, and then frames with bytes in both directions. An empty frame ends a
// direction.
type wire struct {
	*tls.Conn
	in *bufio.Reader
}

func newWire(c *tls.Conn) *wire { return &wire{c, bufio.NewReaderSize(c, bufferSize)} }

// request is the first message of a stream.
type request struct {
	// Watch asks for updates about the endpoints of the node, instead of a stream to an instance.
	Watch    bool   `json:"watch,omitempty"`
	Quick    bool   `json:"quick,omitempty"`   // with Watch: an update every quickEvery
	Changes  bool   `json:"changes,omitempty"` // with Watch: the watcher knows Opened and Closed
	Instance string `json:"instance,omitempty"`
	Address  string `json:"address,omitempty"`
}

// reply is the answer to a request for a stream.
type reply struct {
	Error string `json:"error,omitempty"` // empty: the instance is connected
}

// update is sent to watchers once a second, and at every change.
type update struct {
	// Open has the ids of all endpoints that accept connections; nil if they have not changed.
	Open *[]string `json:"open,omitempty"`
	// Opened and Closed change that list instead.
	Opened []string `json:"opened,omitempty"`
	Closed []string `json:"closed,omitempty"`
	// Quick confirms that of the request. Older relays do not know it.
	Quick bool `json:"quick,omitempty"`
}

// send writes a message as one frame of JSON.
func (w *wire) send(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(make([]byte, 0, headSize+len(data)), uint32(len(data))),
		data...))
	return err
}

// receive reads a message.
func (w *wire) receive(v any) error {
	n, err := w.head()
	if err != nil {
		return err
	}
	data := make([]byte, n)
	if _, err := io.ReadFull(w.in, data); err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

// head reads the length of the next frame.
func (w *wire) head() (int, error) {
	var head [headSize]byte
	if _, err := io.ReadFull(w.in, head[:]); err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxFrame {
		return 0, fmt.Errorf("a frame of %d bytes: at most %d are allowed", n, maxFrame)
	}
	return int(n), nil
}

// sendFrom copies the bytes of a local program to the other relay, until the program has sent all.
func (w *wire) sendFrom(from program) error {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for {
		n, err := from.Read(buffer[headSize:])
		if n > 0 || errors.Is(err, io.EOF) {
			binary.BigEndian.PutUint32(buffer[:], uint32(n)) //nolint:gosec // n is at most bufferSize
			if _, err := w.Write(buffer[:headSize+n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// receiveTo copies the bytes of the other relay to a local program, until the stream's end.
func (w *wire) receiveTo(to program) error {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	for {
		left, err := w.head()
		if err != nil {
			return err
		}
		if left == 0 {
			_ = to.CloseWrite() // fails only if the program has closed the connection
			return nil
		}
		for left > 0 {
			n, err := w.in.Read(buffer[:min(left, bufferSize)])
			if err != nil {
				return err
			}
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
			left -= n
		}
	}
}
