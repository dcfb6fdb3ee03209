// Package message is how a node asks another one about volumes: one request and one answer. Data may follow them on
// the same connection.
package message

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"
)

// Ask sends a request, and returns the answer. An answer with the field "refusal" comes with an error. After an
// error, the connection is closed.
func Ask[Answer, Request any](ctx context.Context, conn net.Conn, node string, asked Request) (got Answer, err error) {
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	defer func() {
		if err != nil {
			_ = conn.Close()
			err = fmt.Errorf("node %s: %w", node, cmp.Or(ctx.Err(), err))
		}
	}()

	if err := Write(conn, asked); err != nil {
		return got, err
	}
	data, err := read[json.RawMessage](conn)
	if err != nil {
		return got, err
	}

	err = json.Unmarshal(data, &got)
	var head struct{ Refusal string }
	if json.Unmarshal(data, &head) == nil && head.Refusal != "" {
		return got, errors.New(head.Refusal)
	}
	return got, err
}

// Receive reads the request that begins a connection.
func Receive[Request any](conn net.Conn, limit time.Duration) (Request, error) {
	_ = conn.SetReadDeadline(time.Now().Add(limit)) // on a closed connection, the read fails
	defer func() { _ = conn.SetReadDeadline(time.Time{}) }()
	return read[Request](conn)
}

// Write sends a message in JSON after its length, so that read takes no byte of what follows.
func Write[T any](w io.Writer, message T) error {
	data, err := json.Marshal(message)
	if err != nil || len(data) > math.MaxUint16 {
		return errors.Join(err, errors.New("the message cannot be encoded"))
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)) //nolint:gosec // checked
	return err
}

// read reads what Write has sent.
func read[T any](r io.Reader) (message T, err error) {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return message, err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return message, err
	}
	err = json.Unmarshal(data, &message)
	return message, err
}
