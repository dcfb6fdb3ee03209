package settings

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Pin is a driver block.
type Pin struct {
	Place
	Kind    core.DriverKind
	Name    string
	Digests []string
}

// Pins returns the driver blocks.
func (all Settings) Pins() (pins []Pin) {
	for _, s := range all {
		head := s.head()
		if len(head) != 3 || head[0] != "driver" || s.Name != "sha256" {
			continue
		}

		pin := Pin{Place: s.Place, Kind: core.DriverKind(head[1]), Name: head[2]}
		for _, digest := range s.Strings() {
			pin.Digests = append(pin.Digests, strings.TrimPrefix(strings.ToLower(digest), "sha256:"))
		}
		pins = append(pins, pin)
	}
	return pins
}

// Pin writes the digests of a driver into the files that pin it, or else into all.hcl. If the directory has these
// digests already, it stays as it is: it may give the nodes different versions on purpose.
func (d *Directory) Pin(kind core.DriverKind, name string, digests []string) error {
	wanted := Setting{Blocks: []string{fmt.Sprintf("driver %q %q", kind, name)}, Name: "sha256"}
	value := `["` + strings.Join(digests, `", "`) + `"]`

	found, known := map[string]*Setting{}, []string{}
	for file, all := range d.files {
		if s := all.find(wanted.key()); s != nil {
			found[file], known = s, append(known, s.Strings()...)
		}
	}
	if !slices.ContainsFunc(digests, func(digest string) bool { return !slices.Contains(known, digest) }) {
		return nil
	}

	d.pinned = append(d.pinned, wanted.Blocks[0])
	if len(found) == 0 {
		return d.set(allFile, edit(d.texts[allFile], func(old string) string {
			return fmt.Sprintf("%s\n%s {\n  sha256 = %s\n}\n", old, wanted.Blocks[0], value)
		}))
	}
	for file, s := range found {
		text := edit(d.texts[file], func(old string) string { return old[:s.from] + value + old[s.to:] })
		if err := d.set(file, text); err != nil {
			return err
		}
	}
	return nil
}

// edit changes a valid file as the parser has seen it. The result is UTF-8, with the line ends of the file.
func edit(text []byte, change func(string) string) []byte {
	file, _ := spec.Parse(text, "")
	changed := change(string(file.Bytes))
	if bytes.ContainsRune(text, '\r') {
		changed = strings.ReplaceAll(changed, "\n", "\r\n")
	}
	return []byte(changed)
}
