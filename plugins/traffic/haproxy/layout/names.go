package layout

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
)

var (
	clean = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,46}[A-Za-z0-9])?$`)
	dirty = regexp.MustCompile(`[^A-Za-z0-9._-]+`)
)

// RouteName is what a route is called in HAProxy: its id if that can be a name there, or what can be of it
// and a digest.
func RouteName(id string) string {
	if clean.MatchString(id) && !strings.Contains(id, "--") {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	short := dirty.ReplaceAllString(id, "_")
	return fmt.Sprintf("%.24s--%s", short, hex.EncodeToString(sum[:6]))
}

// BackendName is the name of a route's backend; its index counts from 0.
func (r *Route) BackendName(index int) string { return fmt.Sprintf("instar-%s-p%d", r.Name, index+1) }

// SlotName is the name of a server; its index counts from 0.
func SlotName(index int) string { return fmt.Sprintf("s%d", index+1) }

// CertificateFiles matches the names of all files that CertificateFile names.
const CertificateFiles = "instar-*.pem"

// CertificateFile is the name of the file in the target's directory that has a route's certificate and its key.
func CertificateFile(files *sdk.TLS) string {
	sum := sha256.Sum256([]byte(files.CertificateFile + "\n" + files.KeyFile))
	return "instar-" + hex.EncodeToString(sum[:8]) + ".pem"
}

// ListFiles matches the names of all lists of certificates.
const ListFiles = "instar-*.crtlist"

// listFile is the name of the list of some certificates. It follows from the content, so a configuration on disk always
// has its own lists, and another list is another shape.
func listFile(certificates string) string {
	sum := sha256.Sum256([]byte(certificates))
	return "instar-" + hex.EncodeToString(sum[:8]) + ".crtlist"
}

// Listener is the name of the frontend for an address.
func Listener(address string) string {
	return "instar-at-" + strings.NewReplacer("[", "", "]", "").Replace(address)
}

// shapePrefix is the prefix of an empty backend whose name identifies the shape of the loaded configuration.
const shapePrefix = "instar-shape-"

// Marks reports whether the name of a backend identifies the shape of the loaded configuration.
func Marks(name string) bool { return strings.HasPrefix(name, shapePrefix) }

// SlotIndex is the index of a server by its name, or -1.
func SlotIndex(name string) int {
	n, err := strconv.Atoi(strings.TrimPrefix(name, "s"))
	if err != nil {
		return -1
	}
	return n - 1
}
