package routing

import (
	"bytes"
	"slices"
	"strings"
)

// Table finds the route of a request among the routes of one address. R is the driver's type for a route, such as a
// pointer or an id. A Table is immutable. A nil Table has no routes.
type Table[R comparable] struct {
	hosts map[string][]entry[R]
	any   []entry[R]
}

type entry[R comparable] struct {
	path  string
	route R
}

// NewTable returns a table of the given routes.
func NewTable[R comparable](routes map[R]Match) *Table[R] {
	t := &Table[R]{hosts: make(map[string][]entry[R])}
	for r, m := range routes {
		e := entry[R]{path: m.Path, route: r}
		if m.Host == "" {
			t.any = append(t.any, e)
		} else {
			t.hosts[m.Host] = append(t.hosts[m.Host], e)
		}
	}
	sortByLength(t.any)
	for _, entries := range t.hosts {
		sortByLength(entries)
	}
	return t
}

func sortByLength[R comparable](entries []entry[R]) {
	slices.SortStableFunc(entries, func(a, b entry[R]) int { return len(b.path) - len(a.path) })
}

// Find returns the route of a request, or the zero R. authority and path are the Host and the URL.EscapedPath() of an
// http.Request. The request's host wins over its wildcard, and that over any host; then the longest path decides.
// Find decodes the path and resolves dot segments, as the endpoint will do.
func (t *Table[R]) Find(authority, path []byte) (route R) {
	if t == nil {
		return route
	}
	if bytes.IndexByte(path, '%') >= 0 || bytes.Contains(path, []byte("/.")) {
		path = normal(path)
	}
	if len(t.hosts) > 0 {
		var room [256]byte
		name := hostname(room[:0], authority)
		r, ok := find(t.hosts[string(name)], path)
		if !ok {
			r, ok = find(t.hosts[string(toWildcard(name))], path)
		}
		if ok {
			return r
		}
	}
	route, _ = find(t.any, path)
	return route
}

func find[R comparable](entries []entry[R], path []byte) (route R, ok bool) {
	for i := range entries {
		if p := entries[i].path; len(path) >= len(p) && string(path[:len(p)]) == p &&
			(len(path) == len(p) || path[len(p)] == '/' || p == "") {
			return entries[i].route, true
		}
	}
	return route, false
}

// hostname appends the host of an authority in lower case, without port and final dot.
func hostname(dst, authority []byte) []byte {
	if i := bytes.LastIndexByte(authority, ':'); i >= 0 && bytes.IndexByte(authority[i:], ']') < 0 {
		authority = authority[:i]
	}
	authority = bytes.TrimSuffix(authority, []byte("."))
	for _, b := range authority {
		if b >= 'A' && b <= 'Z' {
			b += 'a' - 'A'
		}
		dst = append(dst, b)
	}
	return dst
}

// toWildcard overwrites the first label of a host with *. A host with one label stays as it is.
func toWildcard(host []byte) []byte {
	dot := bytes.IndexByte(host, '.')
	if dot < 1 {
		return host
	}
	host[dot-1] = '*'
	return host[dot-1:]
}

// isEscape reports whether a text begins with % and two hexadecimal digits.
func isEscape[T string | []byte](text T) bool {
	const digits = "0123456789abcdefABCDEF"
	return len(text) > 2 && text[0] == '%' && strings.IndexByte(digits, text[1]) >= 0 &&
		strings.IndexByte(digits, text[2]) >= 0
}

// decode replaces the valid escapes of a path (RFC 3986 section 2.1).
func decode(path []byte) []byte {
	decoded := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		if isEscape(path[i:]) {
			decoded = append(decoded, unhex(path[i+1])<<4|unhex(path[i+2]))
			i += 2
			continue
		}
		decoded = append(decoded, path[i])
	}
	return decoded
}

// normal decodes a path and resolves its dot segments (RFC 3986 section 5.2.4).
func normal(path []byte) []byte {
	segments := strings.Split(string(decode(path)), "/")
	kept := segments[:0]
	for i, s := range segments {
		last := i == len(segments)-1
		switch s {
		case ".":
			if last {
				kept = append(kept, "")
			}
		case "..":
			if len(kept) > 1 {
				kept = kept[:len(kept)-1]
			}
			if last {
				kept = append(kept, "")
			}
		default:
			kept = append(kept, s)
		}
	}
	return []byte(strings.Join(kept, "/"))
}

func unhex(b byte) byte {
	switch {
	case b >= 'a':
		return b - 'a' + 10
	case b >= 'A':
		return b - 'A' + 10
	}
	return b - '0'
}
