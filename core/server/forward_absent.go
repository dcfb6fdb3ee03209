package server

import (
	"context"
	"maps"
	"net/http"
	"time"
)

// absenceTimeout is how long a follower tries to catch up before it says that something does not exist.
const absenceTimeout = 500 * time.Millisecond

// readLocally answers from the local replica. What it does not find may just have been created through another node,
// so a follower then catches up, and looks again.
func (f *Forwarding) readLocally(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if leader := f.Leader(); leader == "" || leader == f.Node {
		next.ServeHTTP(w, r)
		return
	}

	seen := f.Seq()
	first := &doubtedAnswer{ResponseWriter: w, isOutdated: func() bool {
		ctx, cancel := context.WithTimeout(r.Context(), absenceTimeout)
		defer cancel()
		_ = f.Current(ctx) // without an answer, the local replica decides
		return f.Seq() != seen
	}}

	header := w.Header().Clone()
	next.ServeHTTP(first, r)
	if first.isDropped {
		clear(w.Header())
		maps.Copy(w.Header(), header)
		next.ServeHTTP(w, r)
	}
}

// doubtedAnswer drops a "not found" that is outdated, and passes all else on.
type doubtedAnswer struct {
	http.ResponseWriter
	isOutdated func() bool
	isDropped  bool
}

func (a *doubtedAnswer) WriteHeader(status int) {
	a.isDropped = status == http.StatusNotFound && a.isOutdated()
	if !a.isDropped {
		a.ResponseWriter.WriteHeader(status)
	}
}

func (a *doubtedAnswer) Write(p []byte) (int, error) {
	if a.isDropped {
		return len(p), nil
	}
	return a.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (a *doubtedAnswer) Flush() {
	if !a.isDropped {
		_ = http.NewResponseController(a.ResponseWriter).Flush() // the next write reports a broken connection
	}
}

// Unwrap lets an http.ResponseController reach the connection.
func (a *doubtedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }
