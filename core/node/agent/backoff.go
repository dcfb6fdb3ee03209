package agent

import (
	"context"
	"errors"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// waitToRetry waits for the next pause, or for the RetryAfter of a driver's error if that is longer. It returns false
// if ctx has ended.
func waitToRetry(ctx context.Context, pause *retry.Backoff, err error) bool {
	d := pause.Next()
	if typed, ok := errors.AsType[*sdk.Error](err); ok {
		d = min(max(d, typed.RetryAfter), pause.Most)
	}
	return retry.Pause(ctx, d) == nil
}
