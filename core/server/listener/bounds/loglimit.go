package bounds

import (
	"io"

	"golang.org/x/time/rate"
)

// LimitLog returns a writer that passes on at most a few lines a second and drops the others. Without it, clients that
// are not authenticated could fill the disk by failing TLS handshakes. Each Write must be one line, as package log
// does.
func LimitLog(w io.Writer) io.Writer { return &limitedLog{w: w, limit: rate.NewLimiter(2, 10)} }

type limitedLog struct {
	w     io.Writer
	limit *rate.Limiter
}

func (l *limitedLog) Write(p []byte) (int, error) {
	if !l.limit.Allow() {
		return len(p), nil
	}
	return l.w.Write(p)
}
