// Package accesslog writes the access log of the traffic drivers.
package accesslog

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
)

// Attribute is the attribute of a target that names the file.
var Attribute = sdk.Attribute{
	Name: "access_log", Type: cty.String,
	Doc: "The absolute path of a file that gets a line of JSON for each HTTP request, with its route, revision and " +
		"instance. To rotate it, rename it. By default, there is no access log.",
}

// CheckPath validates the value of Attribute. A file that cannot be written is no error: it must not stop the traffic.
func CheckPath(path string) error {
	if path != "" && !filepath.IsAbs(path) {
		return sdk.InvalidConfig(Attribute.Name, "%q is not an absolute path (example: /var/log/instar/access.log)", path)
	}
	return nil
}

// Entry is one line of the log.
type Entry struct {
	Time     time.Time `json:"time"` // when the request began
	Client   string    `json:"client"`
	Method   string    `json:"method"`
	Host     string    `json:"host"`
	Path     string    `json:"path"`   // without the query, which often has tokens
	Status   int       `json:"status"` // 0: the client has left before the answer
	Bytes    int64     `json:"bytes"`
	Duration float64   `json:"duration_ms"`
	Route    string    `json:"route,omitempty"`
	Revision int       `json:"revision,omitempty"`
	Instance string    `json:"instance,omitempty"`
}

const (
	flushDelay = 100 * time.Millisecond
	maxPending = 8 << 20 // bytes; further lines are dropped, so that a slow disk delays no request
	warnEvery  = time.Minute
)

// Log writes entries in the background. It opens the file for each batch, so rotation needs no signal, and two
// processes can share the file during an upgrade.
type Log struct {
	Logger hclog.Logger

	writing sync.Mutex // taken before mu
	warned  time.Time

	mu      sync.Mutex
	path    string
	pending []byte
}

// Add queues an entry for the file at path.
func (l *Log) Add(path string, e *Entry) {
	line, _ := json.Marshal(e) // cannot fail for these types
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) == 0 {
		time.AfterFunc(flushDelay, l.Flush)
	}
	if len(l.pending) < maxPending {
		l.path, l.pending = path, append(append(l.pending, line...), '\n')
	}
}

// Flush writes the queued entries.
func (l *Log) Flush() {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	path, lines := l.path, l.pending
	l.pending = nil
	l.mu.Unlock()
	if len(lines) == 0 {
		return
	}

	if rotateIfTooLarge(path) {
		l.Logger.Warn("the access log would fill its disk, so older lines are given up: rotate it more often",
			"file", path, "renamed_to", path+oldSuffix)
	}
	err := appendTo(path, lines)
	if err == nil && len(lines) >= maxPending {
		err = errors.New("the disk is too slow")
	}
	if err != nil && time.Since(l.warned) > warnEvery {
		l.warned = time.Now()
		l.Logger.Warn("lines of the access log are lost", "file", path, "error", err)
	}
}

func appendTo(path string, lines []byte) error {
	err := os.MkdirAll(filepath.Dir(path), 0o750)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	_, err = file.Write(lines)
	return errors.Join(err, file.Close())
}
