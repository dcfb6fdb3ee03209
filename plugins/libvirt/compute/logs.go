package compute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// maxLine is the maximum length of a line of a log.
const maxLine = 64 << 10

// terminalCodes matches the sequences with which firmware and systemd clear the screen and set colours.
var terminalCodes = regexp.MustCompile(`\x1b(\[[\d;?=!]*[A-Za-z]|[cM78])|\r`)

// Logs reads the serial console and the output of the command. Lines have no time, so existing lines come file by file:
// the console first, and the stream with the latest output last.
func (t *target) Logs(ctx context.Context, id string, opts sdk.LogOptions, line func(sdk.LogLine) error) error {
	m, err := t.require(ctx, id)
	if err != nil {
		return err
	}
	files := []*logFile{
		newLogFile(m.record.Dir, consoleFile), newLogFile(m.record.Dir, stdoutFile), newLogFile(m.record.Dir, stderrFile),
	}
	defer func() {
		for _, f := range files {
			f.close()
		}
	}()
	slices.SortStableFunc(files[1:], func(a, b *logFile) int { return a.modified().Compare(b.modified()) })
	for tail := opts.Tail; ; tail = 0 {
		_, err := os.Stat(m.record.Dir)
		isLast := !opts.Follow || err != nil
		var lines []sdk.LogLine
		for _, f := range files {
			more, err := f.read(err != nil || m.hasExited())
			if err != nil {
				return err
			}
			lines = append(lines, more...)
		}
		if tail > 0 {
			lines = lines[max(0, len(lines)-tail):]
		}
		for _, l := range lines {
			if err := line(l); err != nil {
				return err
			}
		}
		if isLast {
			return nil
		}
		if err := retry.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// logFile reads a file that virtlogd writes. When the file is full, virtlogd renames it to NAME.0, that one to NAME.1,
// and so on.
type logFile struct {
	path string
	open *os.File // the newest file that was read; may be nil
	rest []byte   // the beginning of an incomplete line
}

func newLogFile(dir, name string) *logFile { return &logFile{path: filepath.Join(dir, name)} }

func (f *logFile) close() { _ = f.open.Close() } // read only, or nil

func (f *logFile) modified() time.Time {
	info, err := os.Stat(f.path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// newerFiles returns the paths of the files after the open one, oldest first.
func (f *logFile) newerFiles() (paths []string) {
	current, _ := f.open.Stat() // without it, all files are newer
	for path := f.path; ; path = fmt.Sprintf("%s.%d", f.path, len(paths)-1) {
		if info, err := os.Stat(path); err != nil || os.SameFile(info, current) {
			slices.Reverse(paths)
			return paths
		}
		paths = append(paths, path)
	}
}

// read returns the lines since the last call. If the guest has ended, the last line needs no newline.
func (f *logFile) read(hasEnded bool) ([]sdk.LogLine, error) {
	data := bytes.NewBuffer(f.rest)
	for newer := f.newerFiles(); ; newer = newer[1:] {
		if f.open != nil {
			if _, err := io.Copy(data, f.open); err != nil {
				return nil, err
			}
		}
		if len(newer) == 0 {
			break
		}
		next, err := os.Open(newer[0])
		if errors.Is(err, fs.ErrNotExist) {
			break // it has just been renamed or removed
		}
		if err != nil {
			return nil, err
		}
		f.close()
		f.open = next
	}
	f.rest = nil
	var lines []sdk.LogLine
	for text := range bytes.Lines(data.Bytes()) {
		text, isComplete := bytes.CutSuffix(text, []byte("\n"))
		text = text[:min(len(text), maxLine)]
		if isComplete || hasEnded {
			lines = append(lines, f.lineOf(text))
		} else {
			f.rest = bytes.Clone(text)
		}
	}
	return lines, nil
}

func (f *logFile) lineOf(text []byte) sdk.LogLine {
	stream := filepath.Base(f.path)
	if stream == consoleFile {
		stream, text = stdoutFile, terminalCodes.ReplaceAll(text, nil)
	}
	return sdk.LogLine{Stream: stream, Text: strings.ToValidUTF8(string(text), "?")}
}
