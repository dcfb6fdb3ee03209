package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/instarhq/instar/sdk"
)

// Backend returns what the backend of a remote instance says about it; nil: it does not check the instance. isKnown is
// false while the driver does not report.
type Backend func() (r *sdk.Readiness, isKnown bool)

// dialError is the cause of a probe that got no connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// unreachedError is the failure of a probe that did not get through to the instance. Customers may.
type unreachedError struct{ error }

func (e unreachedError) Unwrap() error { return e.error }

// notReadyError is the verdict of a backend, which has counted the failures already.
type notReadyError struct{ error }

// newRemoteProber takes the verdict of the backend if that performs the checks, and otherwise calls own.
func newRemoteProber(subject Subject, own Prober) Prober {
	isOwn := false
	return func(ctx context.Context) error {
		r, isKnown := subject.Backend()
		if isKnown {
			isOwn = r == nil || !r.Checked
		}

		switch {
		case isOwn:
			err := own(ctx)
			if isUnreached(err, r, len(subject.Addresses)) {
				return unreachedError{err}
			}
			return err
		case !isKnown:
			return unreachedError{fmt.Errorf("%w: its driver does not report", ErrUnknown)}
		case !r.Ready:
			return notReadyError{errors.New(cmp.Or(r.Reason, "its backend says that it is not ready"))}
		}
		return nil
	}
}

// isUnreached reports whether the network may be the cause of a failure. Only the backend can tell a firewall's refusal
// from that of the instance, and it does not say which of several ports it has tried.
func isUnreached(err error, backend *sdk.Readiness, ports int) bool {
	switch {
	case !errors.As(err, new(dialError)):
		return false
	case errors.Is(err, syscall.ECONNREFUSED):
		return backend != nil && backend.Ready && ports == 1
	}
	return backend == nil || backend.Ready
}
