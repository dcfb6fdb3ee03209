package http1

import (
	"bytes"
	"math"
	"time"
)

// framing describes, according to the fields, where a message ends and whether its connection stays open.
type framing struct {
	length     int64 // of Content-Length, or -1
	chunked    bool
	close      bool
	keepAlive  bool
	upgrade    []byte        // value of Upgrade, if Connection names it
	tooComplex bool          // a transfer coding other than chunked
	doubtful   bool          // there were two framings, of which one was taken
	idle       time.Duration // for how long the connection is kept when it is idle; 0: it was not said
}

// frame reads the framing fields. A request with more than one Content-Length or Transfer-Encoding, or with both, is
// refused: an instance could choose the other one. lenient is for responses.
func frame(fields []Field, minor int, lenient bool) (f framing, err error) {
	f.length = -1
	var upgrade []byte
	var upgrades, named, encodings int
	for i := range fields {
		value := fields[i].Value
		switch fields[i].Kind {
		case KindContentLength:
			f.length, err = f.readLength(value, lenient)
			if err != nil {
				return f, err
			}
		case kindTransferEncoding:
			encodings++
			f.chunked = EqualFold(value, "chunked")
			f.tooComplex = f.tooComplex || !f.chunked
		case kindKeepAlive:
			if idle, said := idleTimeout(value); said {
				f.idle, f.close = idle, f.close || idle == 0
			}
		case kindUpgrade:
			upgrades++
			upgrade = value
		case kindConnection:
			named += f.connection(value)
			dropNamed(fields, value)
		}
	}
	switch {
	case encodings > 1 && !lenient: // frameworks that add the field to that of the server are common
		return f, bad("more than one Transfer-Encoding")
	case encodings == 1 && f.length >= 0 && !lenient:
		return f, bad("both Content-Length and Transfer-Encoding")
	case encodings == 1 && minor == 0 && !lenient:
		return f, bad("Transfer-Encoding in HTTP/1.0")
	case f.tooComplex:
		return f, &Error{Status: 501, Reason: "unsupported transfer encoding"}
	case encodings > 0 && (f.length >= 0 || minor == 0):
		f.length, f.doubtful = -1, true // chunked counts (RFC 9112 section 6.3)
	}
	if named > 0 && upgrades == 1 && minor == 1 {
		f.upgrade = upgrade
	}
	if minor == 0 && !f.keepAlive {
		f.close = true
	}
	return f, nil
}

func (f *framing) readLength(value []byte, lenient bool) (int64, error) {
	if lenient {
		if length, ok := sameLength(value, f.length); ok {
			return length, nil
		}
		return -1, bad("malformed Content-Length, or several that differ")
	}
	if f.length >= 0 {
		return -1, bad("more than one Content-Length")
	}
	length := parseLength(value)
	if length < 0 {
		return -1, bad("malformed Content-Length")
	}
	return length, nil
}

// connection reads the options of a Connection field and counts how often it names upgrade.
func (f *framing) connection(list []byte) (upgrade int) {
	for len(list) > 0 {
		var option []byte
		option, list = nextElement(list)
		switch {
		case EqualFold(option, "close"):
			f.close = true
		case EqualFold(option, "keep-alive"):
			f.keepAlive = true
		case EqualFold(option, "upgrade"):
			upgrade++
		}
	}
	return upgrade
}

// idleTimeout reads for how long a server keeps an idle connection, as in "timeout=5, max=100".
func idleTimeout(value []byte) (timeout time.Duration, said bool) {
	for len(value) > 0 {
		var parameter []byte
		parameter, value = nextElement(value)
		name, seconds, _ := bytes.Cut(parameter, []byte("="))
		if n := parseLength(trim(seconds)); n >= 0 && EqualFold(trim(name), "timeout") {
			return time.Duration(min(n, maxIdle)) * time.Second, true
		}
	}
	return 0, false
}

// maxIdle bounds what a server may say in seconds.
const maxIdle = 3600

// parseLength reads the digits of a Content-Length, or gives -1.
func parseLength(s []byte) int64 {
	if len(s) == 0 {
		return -1
	}
	var n int64
	for _, b := range s {
		if b < '0' || b > '9' {
			return -1
		}
		digit := int64(b - '0')
		if n > (math.MaxInt64-digit)/10 {
			return -1
		}
		n = n*10 + digit
	}
	return n
}
