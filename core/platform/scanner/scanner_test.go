package scanner

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/scan"
)

func newScanner(t *testing.T) *Scanner {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, Path(dir)); err != nil {
		t.Fatal(err)
	}
	return New(Path(dir), filepath.Join(dir, "tmp"))
}

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "artifact")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A crash is reported with its reason, and not with the last line of its stack.
func TestCrashes(t *testing.T) {
	for output, want := range map[string]string{
		"fatal error: runtime: out of memory\n\nruntime stack:\n":                                     "MiB of memory",
		"SIGSEGV: segmentation violation\nPC=0x1\n\nruntime.(*spanQueue).tryDrain(0x1)\ngs     0x0\n": "MiB of memory",
		"SIGILL: illegal instruction\nPC=0x1\n\ngs     0x0\n": "has crashed: " +
			"SIGILL: illegal instruction",
		"panic: index out of range\n\ngoroutine 1 [running]:\nmain.main()\n": "has crashed: " +
			"panic: index out of range",
		"fatal error: concurrent map writes\n\ngoroutine 1 [running]:\n": "has crashed: " +
			"concurrent map writes",
	} {
		said := &words{first: []byte(output), last: []byte(output)}
		if err := newScanner(t).failure(errors.New("exit status 2"), said, "bill"); !strings.Contains(err.Error(), want) {
			t.Errorf("%q is reported as %v, want %s", output, err, want)
		}
	}
}

func TestLimits(t *testing.T) {
	for what, test := range map[string]struct {
		text, says string
		code       core.Code
		change     func(*Scanner)
	}{
		"time": {
			"scanner: hang", "took longer than 100ms", core.CodeTimeout, func(s *Scanner) { s.longest = 100 * time.Millisecond },
		},
		"memory": {
			"scanner: memory", "more than the 256 MiB of memory", core.CodeTooLarge, func(s *Scanner) { s.memory = 256 << 20 },
		},
		"failure": {"scanner: fail", "the artifact cannot be read: fail", core.CodeInvalid, func(*Scanner) {}},
	} {
		t.Run(what, func(t *testing.T) {
			s := newScanner(t)
			test.change(s)
			_, err := s.SBOM(t.Context(), scan.KindFile, file(t, test.text))
			if err != nil && strings.Contains(err.Error(), "ThreadSanitizer failed to allocate") {
				return // the race detector reached the limit before Go did, and has its own message
			}
			if core.CodeOf(err) != test.code || !strings.Contains(err.Error(), test.says) {
				t.Errorf("%s: %v; want %s: …%s…", core.CodeOf(err), err, test.code, test.says)
			}
			if left, err := os.ReadDir(s.scratch); err != nil || len(left) > 0 {
				t.Errorf("it leaves %v, %v", left, err)
			}
		})
	}
}

func TestScannerIsMissing(t *testing.T) {
	s := New(Path(t.TempDir()), t.TempDir())
	if _, err := s.SBOM(t.Context(), scan.KindFile, "x"); !errors.Is(err, ErrMissing) || s.Installed() {
		t.Errorf("without the program: %v", err)
	}
}

// A caller that gives up ends the program, also while the program waits for input.
func TestCallerEnds(t *testing.T) {
	s := newScanner(t)
	dir := filepath.Join(t.TempDir(), "db")
	told, err := s.Advisories(t.Context(), file(t, `{"id": "CVE-1", "package": "a"}`), dir)
	if err != nil || told.Records != 1 {
		t.Fatalf("%+v, %v", told, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	err = s.Match(ctx, []string{dir}, func(write func(scan.Subject) error) error {
		if err := write(scan.Subject{ID: "x", Content: []byte(`{"packages": [{"name": "a", "version": "1"}]}`)}); err != nil {
			return err
		}
		cancel()
		<-ctx.Done()
		return nil
	}, func(Findings) error { return nil })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("it ends with %v", err)
	}
}
