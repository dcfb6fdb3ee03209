package core

import "time"

// ComposeVolume is the prefix of an original that is an anonymous volume: "compose:PROJECT/SERVICE" is the volume that
// the container of that service of Docker Compose has at the same path.
const ComposeVolume = "compose:"

// VolumeAdoption says that the first data of a managed volume is copied from an original, which stays unchanged. It
// outlives moves and the removal of the volume, because the original is outdated from then on. Since level 11.
type VolumeAdoption struct {
	Source string    `json:"source"` // the original: a directory, or "engine:NAME"
	Node   string    `json:"node"`   // that has it
	Number int       `json:"number"` // of the directory that gets its data
	At     time.Time `json:"at"`     // when the volume first served; until then, when it was declared
	// Tried: an instance was placed, so the directory may exist.
	Tried bool `json:"tried,omitempty"`
	// Done: the volume has served or was restored, so it is newer than the original.
	Done bool `json:"done,omitempty"`
}

// BeginsAdopted reports whether the current directory of the volume gets its first data from an original. So it never
// starts empty.
func (v *Volume) BeginsAdopted() bool { return v.Adopts != nil && v.Adopts.Number == v.Number }

// IsAdopting reports whether the original still has the valid data of the volume.
func (v *Volume) IsAdopting() bool { return v.Exists() && v.BeginsAdopted() && !v.Adopts.Done }

// HasOriginal reports whether the volume adopts a source, or has ever done so.
func (v *Volume) HasOriginal(source string) bool { return v.Adopts != nil && v.Adopts.Source == source }

// AdoptionProgress is the progress of copying an original, for which an instance waits.
type AdoptionProgress struct {
	Source string    `json:"source"`
	Done   int64     `json:"done"`            // bytes
	Total  int64     `json:"total,omitempty"` // bytes; 0: unknown
	Ended  time.Time `json:"ended,omitzero"`
}
