package terraform

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// followEvery is how often a followed log is read again.
const followEvery = 200 * time.Millisecond

// maxLine is the maximum length of a line of a log.
const maxLine = 64 << 10

// Logs reads what terraform has written for an instance.
func (t *target) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	i := t.find(id)
	if i == nil {
		return sdk.NotFound("no instance named %q", id)
	}
	f, err := os.Open(filepath.Join(i.dir, logFile))
	for errors.Is(err, fs.ErrNotExist) && opts.Follow && t.find(id) == i {
		if err := retry.Pause(ctx, followEvery); err != nil {
			return err
		}
		f, err = os.Open(filepath.Join(i.dir, logFile))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	r := logReader{from: bufio.NewReader(f)}
	lines := r.read()
	if opts.Tail > 0 && len(lines) > opts.Tail {
		lines = lines[len(lines)-opts.Tail:]
	}
	for {
		there := t.find(id) == i // before the read, so that the last lines are not lost
		for _, l := range lines {
			if err := line(l); err != nil {
				return err
			}
		}
		if !opts.Follow || !there {
			return nil
		}
		if err := retry.Pause(ctx, followEvery); err != nil {
			return err
		}
		lines = r.read()
	}
}

// logReader reads complete lines of terraform's output.
type logReader struct {
	from *bufio.Reader
	rest []byte // the beginning of a line that is not complete yet
}

// read returns the lines that have been written since the last call.
func (r *logReader) read() (lines []sdk.LogLine) {
	for {
		part, err := r.from.ReadBytes('\n')
		r.rest = append(r.rest, part...)
		if err != nil {
			return lines // the rest comes with the next call
		}
		lines = append(lines, linesOf(bytes.TrimRight(r.rest, "\r\n"))...)
		r.rest = nil
	}
}

func linesOf(text []byte) []sdk.LogLine {
	var m message
	if err := json.Unmarshal(text, &m); err != nil || m.Text == "" {
		return []sdk.LogLine{{Stream: "stdout", Text: string(text[:min(len(text), maxLine)])}}
	}
	lines := m.lines()
	for i := range lines {
		lines[i].Text = lines[i].Text[:min(len(lines[i].Text), maxLine)]
	}
	return lines
}

var _ io.Writer = (*output)(nil)
