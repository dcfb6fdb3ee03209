package setup

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed" // for the script
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/sdk/kit/retry"
)

//go:embed install.sh
var installScript string

// headSize is enough of a package for dpkg and rpm to describe it.
const headSize = 1 << 20

// packageFile is a package on this machine.
type packageFile struct {
	path   string
	format string // deb or rpm
	head   []byte
	sha256 string
}

// isPackage tells the file of a package from the name of a machine, also if the file is missing.
func isPackage(argument string) bool {
	if info, err := os.Stat(argument); err == nil && !info.IsDir() {
		return true
	}
	isPath := strings.Contains(argument, "/") && !strings.HasPrefix(argument, "ssh://")
	return isPath || strings.HasSuffix(argument, ".deb") || strings.HasSuffix(argument, ".rpm")
}

func readPackage(path string) (*packageFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, ui.Usage("read the package: %v", err)
	}
	defer func() { _ = file.Close() }() // only read
	p := &packageFile{path: path}
	p.head, err = io.ReadAll(io.LimitReader(file, headSize))
	switch {
	case err != nil:
		return nil, ui.Usage("read the package: %v", err)
	case bytes.HasPrefix(p.head, []byte("!<arch>\ndebian-binary")):
		p.format = "deb"
	case bytes.HasPrefix(p.head, []byte("\xed\xab\xee\xdb")):
		p.format = "rpm"
	default:
		return nil, ui.Usage("%s is not a Debian or RPM package", path).WithHint("make package builds both into dist/")
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, io.MultiReader(bytes.NewReader(p.head), file)); err != nil {
		return nil, fmt.Errorf("read the package: %w", err)
	}
	p.sha256 = fmt.Sprintf("%x", hash.Sum(nil))
	return p, nil
}

// offer is the package as a machine sees it.
type offer struct {
	name, processor, version string // empty: the machine has no manager for this format
	ownProcessor             string
	installed                string // the version that this manager has installed
	isOlder                  bool   // than the installed one
}

// check returns why the machine cannot install the package.
func (o *offer) check() error {
	switch {
	case o == nil:
		return errors.New("instar is not installed; name its package with -package FILE")
	case o.name == "":
		return errors.New("it cannot install this format: a .deb needs dpkg, and an .rpm needs rpm")
	case o.name != "instar":
		return fmt.Errorf("the file has the package %s, not instar", o.name)
	case o.processor != o.ownProcessor:
		return fmt.Errorf("its processor is %s, but the package is for %s", o.ownProcessor, o.processor)
	}
	return nil
}

// lockPatience is how long an installation waits for another one. A new machine often begins with its updates.
const lockPatience = 15 * time.Minute

func (s *session) install(ctx context.Context, m *machine) error {
	return s.whenUnlocked(ctx, m, func() (string, error) { return s.installOnce(ctx, m) })
}

func (s *session) whenUnlocked(ctx context.Context, m *machine, run func() (string, error)) error {
	return repeatWhileLocked(ctx, run, func() {
		s.Say("%s: another program has locked the package database; waiting up to %.0f minutes\n",
			m.name, lockPatience.Minutes())
	})
}

// repeatWhileLocked repeats a run of installScript or programsScript. It calls announce before the first pause.
func repeatWhileLocked(ctx context.Context, run func() (string, error), announce func()) error {
	deadline, pause := time.Now().Add(lockPatience), retry.Backoff{First: time.Second, Most: 30 * time.Second}
	announce = sync.OnceFunc(announce)
	for {
		out, err := run()
		if out != "locked\n" || time.Now().After(deadline) {
			return err
		}

		announce()
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

func (s *session) installOnce(ctx context.Context, m *machine) (string, error) {
	p := s.packageFor(m.destination)
	file, err := os.Open(p.path)
	if err != nil {
		return "", fmt.Errorf("read the package: %w", err)
	}
	defer func() { _ = file.Close() }() // only read

	defer s.Waiting("the installation on " + m.name)()
	return s.shell.Run(ctx, m.destination, remote.Script{
		Title: "install the package", Text: installScript, Args: []string{p.format, p.sha256}, Input: file,
	})
}
