package serve

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk/internal/logfile"
)

// rotatingFile is a log file of limited size that is also file descriptor 2.
type rotatingFile struct {
	max int64

	mu   sync.Mutex
	file *os.File
}

func openRotating(path string, maxBytes int64) (*rotatingFile, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := duplicate(file, 2); err != nil {
		_ = file.Close() // the first error is what the caller wants to know
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &rotatingFile{max: maxBytes, file: file}, nil
}

// Write implements io.Writer.
func (r *rotatingFile) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = logfile.Rotate(r.file.Name(), r.max) // a log over its limit is better than none
	return r.file.Write(p)
}

// watch limits what is written directly to the file descriptor, until the process ends.
func (r *rotatingFile) watch() {
	for range time.Tick(time.Second) {
		_, _ = r.Write(nil) // it only rotates
	}
}
