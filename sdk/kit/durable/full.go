package durable

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk"
)

// retryFull is the pause before a retry on a full disk. People or garbage collection must free space first.
const retryFull = 15 * time.Second

// Explain adds a code to an error of writing below path: a full disk is sdk.Unavailable, because it may have space
// later, and the message has the path. Errors that have a code already, and those of a cancelled context, do not
// change.
func Explain(err error, path string) error {
	var typed *sdk.Error
	if err == nil || errors.As(err, &typed) || errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	switch {
	case errors.Is(err, syscall.ENOSPC):
		return sdk.Unavailable(retryFull, "the file system of %s is full (space or inodes): %w", path, err)
	case errors.Is(err, syscall.EDQUOT):
		return sdk.Unavailable(retryFull, "the disk quota of %s is used up: %w", path, err)
	case errors.Is(err, syscall.EROFS):
		return sdk.Unavailable(retryFull, "the file system of %s is read-only: %w", path, err)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.EAGAIN),
		errors.Is(err, syscall.ENOMEM):
		return sdk.Unavailable(time.Second, "the machine is short of resources: %w", err)
	}
	return err
}
