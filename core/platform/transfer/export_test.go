package transfer

import (
	"testing"
	"time"
)

// SetMaxSilence changes the limit until the test ends.
func SetMaxSilence(t *testing.T, limit time.Duration) {
	before := maxSilence
	maxSilence = limit
	t.Cleanup(func() { maxSilence = before })
}
