package volumedir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// A disk that goes back in time keeps the Identity of its directories. So a volume also has, for each holder of a copy,
// the serial number of its latest capture. The file is beside the volume, and goes back in time with it.

// Capture says which state of a volume a copy has.
type Capture struct {
	Source   string          `json:"source"` // the node that had the volume
	Volume   core.VolumeName `json:"volume"`
	Identity string          `json:"identity"`
	Serial   int64           `json:"serial"`
	Accepted int             `json:"accepted,omitempty"` // core.Volume.Accepted at that time
}

// serials is the content of the file. It stays when the volume leaves the node, because a holder may ask later.
type serials struct {
	Number   int              `json:"number"` // of the volume
	ByHolder map[string]int64 `json:"holders"`
}

func (d Dir) serialsFile(v core.VolumeName) string {
	return filepath.Join(string(d), v.Service, v.Name, ".captures")
}

// readSerials returns no serial numbers for a missing or damaged file, so that every copy counts as newer.
func (d Dir) readSerials(v core.VolumeName) (s serials, err error) {
	data, err := os.ReadFile(d.serialsFile(v))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	if isValid := json.Unmarshal(data, &s) == nil; !isValid {
		s = serials{}
	}
	return s, nil
}

// NextSerial stores and returns a higher serial number for a holder, which is at least the given one. Calls for one
// volume must not overlap.
func (d Dir) NextSerial(v core.VolumeName, holder string, least int64) (int64, error) {
	s, err := d.readSerials(v)
	if err != nil {
		return 0, err
	}
	if s.Number != v.Number || s.ByHolder == nil {
		s = serials{Number: v.Number, ByHolder: map[string]int64{}}
	}

	s.ByHolder[holder] = max(s.ByHolder[holder]+1, least)
	return s.ByHolder[holder], durable.WriteJSON(d.serialsFile(v), s)
}

// HasForgotten reports whether this disk is from before a capture that it has given to a holder.
func (d Dir) HasForgotten(c *Capture, holder string) (bool, error) {
	s, err := d.readSerials(c.Volume)
	switch {
	case err != nil:
		return false, err
	case s.Number > c.Volume.Number: // the volume has left and returned since
		return false, nil
	case s.Number == c.Volume.Number && s.ByHolder[holder] > 0:
		return s.ByHolder[holder] < c.Serial, nil
	}

	// Either the disk is from before the first capture, or it is a new one, which an operator has filled.
	identity, err := d.Identity(d.Volume(c.Volume.Service, c.Volume.Name, c.Volume.Number))
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return identity == c.Identity, err
}
