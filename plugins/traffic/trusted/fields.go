package trusted

import "strings"

// RealIP is the field in which many proxies pass on the address of their client. If an untrusted client sends it, the
// instance gets the client's own address in it.
const RealIP = "x-real-ip"

// family is the beginning of X-Forwarded-For, X-Forwarded-Proto, X-Forwarded-Prefix and similar fields.
const family = "x-forwarded-"

// fields are the other fields from which frameworks read the client's address or scheme.
var fields = [...]string{
	RealIP, "forwarded", "forwarded-for", "x-forwarded", "x-original-forwarded-for", "x-client-ip", "x-cluster-client-ip",
	"client-ip", "true-client-ip", "cf-connecting-ip", "fastly-client-ip",
}

// IsForwardingField reports whether only a trusted proxy may send a field.
func IsForwardingField(name []byte) bool {
	for _, field := range &fields {
		if len(name) == len(field) && IsSpelling(name, field) {
			return true
		}
	}
	return len(name) >= len(family) && IsSpelling(name[:len(family)], family)
}

// IsSpelling reports whether a program may read name as field, which is in lower case. Any punctuation counts as a
// hyphen, because CGI, WSGI and PHP map it to an underscore.
func IsSpelling(name []byte, field string) bool {
	if len(name) != len(field) {
		return false
	}
	for i, b := range name {
		switch {
		case 'A' <= b && b <= 'Z':
			b += 'a' - 'A'
		case (b < 'a' || b > 'z') && (b < '0' || b > '9'):
			b = '-'
		}
		if b != field[i] {
			return false
		}
	}
	return true
}

// Pattern returns IsForwardingField as a regular expression for names in lower case.
func Pattern() string {
	return "^(" + strings.ReplaceAll(family+".*|"+strings.Join(fields[:], "|"), "-", "[^a-z0-9]") + ")$"
}
