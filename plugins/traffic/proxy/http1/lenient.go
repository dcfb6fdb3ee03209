package http1

import "bytes"

// Servers are read more leniently than clients. What a client sends could mean one thing to the proxy and another to an
// instance; what an instance sends goes to clients in the proxy's own framing, so no client sees the original. It takes
// what HAProxy takes from a server: lines that end in LF alone, folded fields, equal Content-Lengths, Content-Length
// beside chunked, chunked in HTTP/1.0.

// ResponseEnd is HeadEnd for a response, whose lines may end in LF alone.
func ResponseEnd(buf []byte, from int) int {
	from = max(0, from-2)
	end, before := -1, buf[from:]
	if i := bytes.Index(before, []byte("\n\r\n")); i >= 0 {
		end, before = from+i+3, before[:i+1]
	}
	if i := bytes.Index(before, []byte("\n\n")); i >= 0 {
		end = from + i + 2
	}
	return end
}

// canonical rewrites a response's head in the form for Parse; see canonicalFields. ok is false for a head without any
// valid meaning.
func canonical(head []byte) (clean []byte, ok bool) {
	line, fields, _ := bytes.Cut(head, []byte("\n"))
	version, status, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\r")), []byte(" "))
	clean = make([]byte, 0, len(head)+64)
	clean = append(append(clean, version...), ' ')
	if n := len(clean) - 2; n == len("HTTP/1.1")-1 && clean[n] > '1' && clean[n] <= '9' {
		clean[n] = '1' // a later version of HTTP/1 speaks this one, too (RFC 9110 section 2.5)
	}
	clean = append(appendValue(clean, status), "\r\n"...)
	return canonicalFields(clean, fields)
}

// canonicalFields appends fields up to the empty line that ends them: lines end in CR LF, each field has one, nothing
// stands between a name and its colon, and values have no control characters. A field whose name has a space in it is
// left out.
func canonicalFields(clean, head []byte) (_ []byte, ok bool) {
	for first := true; len(head) > 0; first = false {
		line, rest, _ := bytes.Cut(head, []byte("\n"))
		head, line = rest, bytes.TrimSuffix(line, []byte("\r"))
		if len(line) == 0 {
			return append(clean, "\r\n"...), len(head) == 0
		}
		if line[0] == ' ' || line[0] == '\t' { // folded: it belongs to the field before
			if first {
				return nil, false
			}
			clean = append(bytes.TrimSuffix(clean, []byte("\r\n")), ' ')
			clean = append(appendValue(clean, line), "\r\n"...)
			continue
		}
		name, value, found := bytes.Cut(line, []byte(":"))
		name = trim(name)
		if !found || len(name) == 0 {
			return nil, false
		}
		if bytes.IndexByte(name, ' ') < 0 {
			clean = append(append(clean, name...), ':', ' ')
			clean = append(appendValue(clean, value), "\r\n"...)
		}
	}
	return nil, false
}

// appendValue appends a field's value with a space for each control character (RFC 9110 section 5.5).
func appendValue(dst, value []byte) []byte {
	for _, b := range trim(value) {
		if octets[b]&isValue == 0 {
			b = ' '
		}
		dst = append(dst, b)
	}
	return dst
}

// sameLength reads further values of Content-Length: they may repeat the first one, also as a list.
func sameLength(value []byte, length int64) (int64, bool) {
	for len(value) > 0 {
		var element []byte
		element, value = nextElement(value)
		n := parseLength(element)
		if n < 0 || length >= 0 && n != length {
			return -1, false
		}
		length = n
	}
	return length, length >= 0
}
