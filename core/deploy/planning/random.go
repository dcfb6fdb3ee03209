package planning

import (
	"crypto/rand"
	"encoding/base32"
)

// idText writes 40 random bits as 8 characters that are hard to confuse.
var idText = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz")

// RandomText returns the random part of an instance's id. It has 40 bits: if a service has had a million instances, the
// probability that the next id is a repetition is one in a million, and then the driver rejects it.
func RandomText() string {
	var b [5]byte
	rand.Read(b[:]) // never fails
	return idText.EncodeToString(b[:])
}
