// Package artifact stores the programs of instances. It reads artifacts from files, directories and URLs, pins them by
// SHA-256, and unpacks each of them once into a read-only tree. It does not trust archives: the driver's DESIGN.md
// explains what it refuses.
package artifact

import (
	"io"

	"github.com/instarhq/instar/sdk"
)

// Limits has the largest size of an artifact, and its allowed sources.
type Limits struct {
	Bytes   int64    // of a source, and of all files of a tree together
	Entries int      // files, directories and links of a tree
	Sources []string // directories and URLs that sources must be below; empty: any
}

const (
	// An archive is refused if it unpacks to more than maxRatio times its size and more than freeBytes. Real programs
	// never reach that; an archive that was made to fill the disk can reach 1032 with deflate, and far more with zstd.
	maxRatio  = 200
	freeBytes = 16 << 20
)

// attribute is the attribute of errors of the source.
const attribute = "artifact.source"

func refuse(format string, args ...any) error { return sdk.InvalidConfig(attribute, format, args...) }

// bombGuard limits the unpacked size of an archive.
type bombGuard struct {
	from io.Reader
	left int64
	size int64
}

func guard(from io.Reader, size int64, limits Limits) io.Reader {
	// Headers and padding of a tar file take up to a few blocks for every entry.
	most := limits.Bytes + int64(limits.Entries)*4096
	return &bombGuard{from: from, left: min(most, max(freeBytes, maxRatio*size)), size: size}
}

// Read implements io.Reader.
func (g *bombGuard) Read(p []byte) (int, error) {
	n, err := g.from.Read(p)
	g.left -= int64(n)
	if g.left < 0 {
		return 0, refuse("the archive's %d bytes unpack to more than %d times its size, or to more than the limit",
			g.size, maxRatio)
	}
	return n, err
}
