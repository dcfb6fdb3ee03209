package volumes

import (
	"context"
	"errors"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes/replica"
)

// unlessSourceIsFull lets a volume leave a full disk. The rounds of a copy need room there, and a direct transfer does
// not.
func unlessSourceIsFull(byCopy, directly volumeStep) volumeStep {
	return func(ctx context.Context) (core.VolumeStatus, error) {
		status, err := byCopy(ctx)
		if errors.Is(err, replica.ErrSourceFull) {
			return directly(ctx)
		}
		return status, err
	}
}
