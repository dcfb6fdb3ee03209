// Package scanner runs the program that reads the content of artifacts and finds their vulnerabilities, as described in
// package sdk/scan. The program needs much memory and reads untrusted files. So it is a short process with limits on
// time and memory, and not a part of the daemon.
package scanner

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/scan"
)

// Name is the name of the program. It is in the same directory as instard.
const Name = "instar-scanner"

const (
	// atOnce is the maximum number of concurrent scans on a node: one that reads an artifact, and one that reads or
	// compares advisories.
	atOnce = 2
	// longest is the timeout for each command. The complete database of an operating system takes a few minutes on a slow
	// machine.
	longest = 20 * time.Minute
	// maxSBOM is the maximum size of the result for an artifact: about 100,000 packages.
	maxSBOM = 64 << 20
)

// Scanner runs the program.
type Scanner struct {
	path    string
	scratch string // directory for temporary files of the program
	memory  int64  // memory limit in bytes
	longest time.Duration
	slots   chan struct{}
}

// New returns a Scanner for the program at a path. The program can be installed later. It gets directories of its own
// in scratch.
func New(path, scratch string) *Scanner {
	return &Scanner{
		path: path, scratch: scratch, memory: memoryLimit(), longest: longest, slots: make(chan struct{}, atOnce),
	}
}

// Installed reports whether the program exists.
func (s *Scanner) Installed() bool {
	info, err := os.Stat(s.path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// Build identifies the build of the program; empty: it is not installed.
func (s *Scanner) Build() string {
	info, err := os.Stat(s.path)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%d bytes of %s", info.Size(), info.ModTime().UTC().Format(time.RFC3339Nano))
}

// ErrMissing is in the chain of the errors for a missing program.
var ErrMissing = errors.New(Name + " is not installed")

// SBOM returns the content of an artifact.
func (s *Scanner) SBOM(ctx context.Context, kind scan.Kind, path string) (scan.Bill, error) {
	var sbom scan.Bill
	err := s.run(ctx, nil, func(out io.Reader) error { return decode(out, maxSBOM, &sbom) }, "bill", string(kind)+":"+path)
	return sbom, unnamed(err, path)
}

// Advisories converts a file of advisories into the new directory dir.
func (s *Scanner) Advisories(ctx context.Context, file, dir string) (scan.Advisories, error) {
	var told scan.Advisories
	err := s.run(ctx, nil, func(out io.Reader) error { return decode(out, 1<<20, &told) }, "advisories",
		"-into", dir, file)
	return told, unnamed(err, file)
}

// unnamed removes the name of a local file from an error, because it means nothing to users.
func unnamed(err error, path string) error {
	e, ok := core.AsError(err)
	if !ok {
		return err
	}
	named := *e
	named.Message = strings.ReplaceAll(e.Message, path, "the file")
	if base := filepath.Base(path); len(base) == hex.EncodedLen(sha256.Size) { // a document
		named.Message = strings.ReplaceAll(named.Message, base, "the file")
	}
	return &named
}

func decode(out io.Reader, most int64, v any) error {
	limited := &io.LimitedReader{R: out, N: most}
	err := json.NewDecoder(limited).Decode(v)
	if limited.N <= 0 {
		return core.Errorf(core.CodeTooLarge, "the answer of %s is over %d MiB", Name, most>>20)
	}
	if err != nil {
		return core.Errorf(core.CodeInternal, "the answer of %s does not decode: %w", Name, err)
	}
	return nil
}

// Findings are the findings of a subject, with the advisories that they rest on.
type Findings struct {
	scan.Findings
	// Sources has, for each type of package, the positions of the folders that have advisories for those packages of the
	// subject. A scanner need not report them.
	Sources map[string][]int `json:"sources,omitempty"`
}

// Match compares subjects with advisories in directories that Advisories has created. subjects calls its argument for
// each subject, and found is called for each result, in the same order. An error of either function ends the call.
func (s *Scanner) Match(
	ctx context.Context, folders []string, subjects func(func(scan.Subject) error) error, found func(Findings) error,
) error {
	args := []string{"match"}
	for _, folder := range folders {
		args = append(args, "-advisories", folder)
	}
	in := func(w io.Writer) error {
		buffered := bufio.NewWriter(w)
		encoder := json.NewEncoder(buffered)
		return errors.Join(subjects(func(subject scan.Subject) error { return encoder.Encode(subject) }), buffered.Flush())
	}
	return s.run(ctx, in, func(out io.Reader) error {
		for decoder := json.NewDecoder(out); ; {
			var f Findings
			err := decoder.Decode(&f)
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return core.Errorf(core.CodeInternal, "the answer of %s does not decode: %w", Name, err)
			}
			if err := found(f); err != nil {
				return err
			}
		}
	}, args...)
}

// run waits for its turn and runs the program. in writes to its standard input, and out reads its standard output.
func (s *Scanner) run(ctx context.Context, in func(io.Writer) error, out func(io.Reader) error, args ...string) error {
	if !s.Installed() {
		return core.Errorf(core.CodeUnsupported, "%w", ErrMissing).
			WithHint("install the package instar-scanner, or put the program beside instard: %s", s.path)
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := os.MkdirAll(s.scratch, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(s.scratch, "scan-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the next start of the daemon deletes what remains

	ctx, cancel := context.WithTimeoutCause(ctx, s.longest,
		core.Errorf(core.CodeTimeout, "%s %s took longer than %s and was ended", Name, args[0], s.longest))
	defer cancel()
	ctx, full := WithRoom(ctx, dir)
	defer full()
	return s.process(ctx, dir, in, out, args)
}

// words keeps the beginning and the end of a program's error output. The reason is at the beginning after a crash, and
// at the end otherwise.
type words struct{ first, last []byte }

const mostWords = 4096

// Write implements io.Writer.
func (w *words) Write(data []byte) (int, error) {
	w.first = append(w.first, data[:min(len(data), mostWords-len(w.first))]...)
	w.last = append(w.last, data...)
	if extra := len(w.last) - mostWords; extra > 0 {
		w.last = append(w.last[:0], w.last[extra:]...)
	}
	return len(data), nil
}

// sentence returns the last line, which has the reason of a failure.
func (w *words) sentence() string {
	lines := bytes.Split(bytes.TrimSpace(w.last), []byte("\n"))
	return string(bytes.TrimSpace(lines[len(lines)-1]))
}

// Path returns the path of a program in the same directory as another one.
func Path(beside string) string { return filepath.Join(beside, Name) }
