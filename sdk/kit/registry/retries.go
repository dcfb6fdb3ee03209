package registry

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	maxRetries = 3
	firstPause = 250 * time.Millisecond
	maxPause   = 5 * time.Second // a longer one is left to the daemon, so that the status shows the reason
)

// retries is the policy for failed requests.
type retries struct {
	isOff bool
	asked atomic.Int64 // the pause that the last answer has asked for
}

// Retry returns the pause before the next attempt, or a negative one if there is none.
func (r *retries) Retry(attempt int, answer *http.Response, err error) (time.Duration, error) {
	pause := retry.Delay(firstPause, maxPause, attempt+1)
	mayPass := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if err == nil {
		asked := parseRetryAfter(answer.Header.Get("Retry-After"))
		r.asked.Store(int64(asked))
		pause, mayPass = max(pause, asked), isTemporary(answer.StatusCode)
	}

	isExhausted := r.isOff || attempt >= maxRetries || pause > maxPause
	if isExhausted || !mayPass {
		return -1, nil
	}
	return pause, nil
}

func isTemporary(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError
}

// parseRetryAfter reads seconds or a date, and returns 0 for anything else.
func parseRetryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}
