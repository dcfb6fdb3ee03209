package driverhost

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
)

func (h *Host) pin(kind core.DriverKind, driver string) *nodesettings.Pin {
	return nodesettings.FindPin(h.cfg.Pins, kind, driver)
}

func (t *target) isPinned() bool { return t.host.pin(t.key.kind, t.key.driver) != nil }

// locatePinned returns the first binary of a pin that this node has.
func (h *Host) locatePinned(pin *nodesettings.Pin) (image, error) {
	const hint = "send the binary with `instar cluster configure DIR -driver FILE`"

	for _, digest := range pin.SHA256 {
		path := h.cfg.Settings.Binary(pin.Kind, pin.Name, digest)
		err := checkExecutable(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return image{}, fmt.Errorf("driver %s: %w", path, err)
		}

		img, err := h.images.read(path)
		if err == nil && string(img.digest) != "sha256:"+digest {
			return image{}, core.Errorf(core.CodeDenied, "%s does not have its pinned digest, but %s",
				path, img.digest.Short()).WithHint(hint)
		}
		return img, err
	}
	return image{}, core.Errorf(core.CodeNotFound, "the pinned binary %s is missing",
		h.cfg.Settings.Binary(pin.Kind, pin.Name, pin.SHA256[0])).WithHint(hint)
}

// checkAccepted returns an error unless a result of locate may run.
func (h *Host) checkAccepted(kind core.DriverKind, driver string, img image) error {
	if h.pin(kind, driver) != nil {
		return nil
	}
	return h.lock.Check(img.path, img.digest)
}

// Binary is the file that a node has for a driver.
type Binary struct {
	Kind     core.DriverKind
	Name     string
	Path     string
	SHA256   string
	Accepted bool // by a pin, or by the lock file
}

// Binaries returns the files of all drivers. It launches none.
func (h *Host) Binaries() (all []Binary) {
	files, _ := h.scan() // Discover reports the problems
	locked, lockErr := h.lock.Read()
	for _, f := range files {
		img, err := h.locate(f.kind, f.name)
		if err != nil {
			continue
		}

		isLocked := lockErr == nil && locked.Accepts(img.path, img.digest)
		all = append(all, Binary{
			Kind: f.kind, Name: f.name, Path: img.path, SHA256: strings.TrimPrefix(string(img.digest), "sha256:"),
			Accepted: isLocked || h.pin(f.kind, f.name) != nil,
		})
	}
	return all
}
