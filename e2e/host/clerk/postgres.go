package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
)

// session speaks the simple queries of PostgreSQL's protocol, without a password. Unlike a client library, it never
// connects again by itself, which would hide a connection that was cut.
type session struct {
	net.Conn
	in *bufio.Reader
}

func connect(address string) (*session, error) {
	conn, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	s := &session{Conn: conn, in: bufio.NewReader(conn)}
	const version3 = "\x00\x03\x00\x00"
	if _, err := s.exchange("", version3+"user\x00postgres\x00\x00"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return s, nil
}

// query returns the rows of a result with one column.
func (s *session) query(sql string) ([]string, error) { return s.exchange("Q", sql+"\x00") }

// exchange sends a message, and reads until the server is ready for the next one.
func (s *session) exchange(kind, body string) (rows []string, err error) {
	if _, err := s.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body))), body...)); err != nil {
		return nil, err
	}
	for {
		var header struct {
			Kind   byte
			Length uint32
		}
		if err := binary.Read(s.in, binary.BigEndian, &header); err != nil {
			return nil, err
		}
		message := make([]byte, header.Length-4)
		if _, err := io.ReadFull(s.in, message); err != nil {
			return nil, err
		}
		switch header.Kind {
		case 'D': // a row: the number of columns, the length of the first, and its text
			rows = append(rows, string(message[min(6, len(message)):]))
		case 'E':
			return nil, fmt.Errorf("the database says: %q", message)
		case 'Z':
			return rows, nil
		}
	}
}
