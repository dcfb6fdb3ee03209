package upstream

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// The first bytes of a client of each protocol. Neither is a request for a resource.
const (
	http1Greeting = "OPTIONS * HTTP/1.1\r\nHost: instar\r\nConnection: close\r\n\r\n"
	// with an empty SETTINGS frame
	http2Greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
)

// settingsFrame is the type of the first frame of an HTTP/2 server (RFC 9113 section 3.4).
const settingsFrame = 4

// IsClosedByPeer reports whether a read has failed because the other side has closed or reset the connection.
func IsClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// SupportsOnlyHTTP2 reports whether an endpoint closes connections of HTTP/1.1 without an answer, and accepts those of
// HTTP/2. Both are necessary: a server with both protocols may have processed the request that it did not answer.
func SupportsOnlyHTTP2(address string) bool {
	if _, err := greet(address, http1Greeting); !IsClosedByPeer(err) {
		return false
	}
	answer, err := greet(address, http2Greeting)
	return err == nil && answer[0] == 0 && answer[3] == settingsFrame
}

// greet sends a text on a new connection, and returns the first bytes of the answer.
func greet(address, text string) (answer [4]byte, err error) {
	deadline := time.Now().Add(DialTimeout)
	conn, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", address)
	if err != nil {
		return answer, err
	}
	defer func() { _ = conn.Close() }() // nothing more is needed from it
	if err := conn.SetDeadline(deadline); err != nil {
		return answer, err
	}
	if _, err := io.WriteString(conn, text); err != nil {
		return answer, err
	}
	_, err = io.ReadFull(conn, answer[:])
	return answer, err
}
