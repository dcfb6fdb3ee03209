package core

import "time"

// UpdateMode says what instar does when the source of an artifact has a newer one.
type UpdateMode string

// The values of updates in a patch block. Without one, instar does not look for newer artifacts.
const (
	UpdatesAnnounce UpdateMode = "announce"
	UpdatesRelease  UpdateMode = "release"
)

// DefaultMinAge is how long a newer artifact waits unless the patch block has min_age.
const DefaultMinAge = 24 * time.Hour

// Wait returns how long a newer artifact must have been known before instar releases it.
func (s *PatchSpec) Wait() time.Duration {
	if s.MinAge == nil {
		return DefaultMinAge
	}
	return s.MinAge.Std()
}

// NewerArtifact is what the source of a service names now, instead of the artifact that serves. Since LevelOutcomes.
type NewerArtifact struct {
	Artifact Artifact `json:"artifact"`
	// Replaces is the digest that served when the source was asked. For any other, this record says nothing.
	Replaces Digest `json:"replaces"`
	// Seen is when the cluster first saw the digest of Artifact. A date inside an image is whatever its maker wrote.
	Seen time.Time `json:"seen"`
	// BehindSince is when the cluster first saw any artifact in the place of Replaces.
	BehindSince time.Time `json:"behind_since"`
	// TakenBack: the service has had Artifact and has left it, so instar does not release it again.
	TakenBack bool `json:"taken_back,omitempty"`
	// Refusal is why the last attempt to release it began no rollout.
	Refusal string `json:"refusal,omitempty"`
}

// SourceFailure records that the source of an artifact does not say whether it has a newer one. Since LevelOutcomes.
type SourceFailure struct {
	Since   time.Time `json:"since"`
	Message string    `json:"message"` // of the first failure
}
