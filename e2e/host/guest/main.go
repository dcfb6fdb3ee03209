// Command guest boots Debian machines for trials by hand, until it is interrupted. Run it as root in the repository:
//
//	.ci/scratch go run ./e2e/host/guest -suite trixie -dir /tmp/guests
//
// It writes a script for each machine: /tmp/guests/n1 COMMAND runs a command there, /tmp/guests/n1 'cat >FILE' <FILE
// copies a file, and /tmp/guests/n1 alone is a shell. /tmp/guests/n1.console has the console. A machine that has
// powered off boots again. The packages of the working tree and of -released are in /root; they are not installed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
)

var (
	suite    = flag.String("suite", host.Newest, "the Debian suite: bookworm, trixie or testing")
	count    = flag.Int("n", 1, "the number of machines")
	scripts  = flag.String("dir", "build/guests", "the folder for the scripts")
	current  = flag.Bool("package", true, "build the package of the working tree, as /root/instar.deb")
	released = flag.String("released", "", "a commit whose package becomes /root/released.deb")
)

func main() {
	flag.Parse()
	if err := run(); err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "guest:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	repository, err := node.Repository()
	if err != nil {
		return err
	}
	image, err := host.BuildImage(ctx, repository, *suite)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "guests-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	files, err := buildPackages(ctx, repository, dir)
	if err != nil {
		return err
	}
	network, err := lab.New(ctx, *count)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, network.Close()) }()
	group, ctx := errgroup.WithContext(ctx)
	for i := 1; i <= *count; i++ {
		group.Go(func() error {
			m, err := host.New(ctx, network, i, image, filepath.Join(dir, fmt.Sprint(i)))
			if err != nil {
				return err
			}
			return errors.Join(serve(ctx, m, files), m.CutPower(context.WithoutCancel(ctx)))
		})
	}
	return group.Wait()
}

// buildPackages returns the packages by their paths on the machines.
func buildPackages(ctx context.Context, repository, dir string) (map[string]string, error) {
	files := map[string]string{}
	if *released != "" {
		deb, err := host.ReleasedPackage(ctx, repository, *released)
		if err != nil {
			return nil, err
		}
		files["/root/released.deb"] = deb
	}
	if !*current {
		return files, nil
	}
	files["/root/instar.deb"] = filepath.Join(dir, "instar.deb")
	return files, host.BuildPackage(ctx, repository, "0.0.1", files["/root/instar.deb"])
}

// serve keeps a machine running until ctx ends.
func serve(ctx context.Context, m *host.Machine, files map[string]string) error {
	script := filepath.Join(*scripts, m.Name())
	text := "#!/bin/sh\nexec '" + strings.Join(m.SSH(), "' '") + "' \"$@\"\n"
	_ = os.Remove(script + ".console") // of an earlier run
	err := errors.Join(os.MkdirAll(*scripts, 0o755), os.WriteFile(script, []byte(text), 0o755),
		os.Symlink(m.ConsoleFile(), script+".console"))
	if err != nil {
		return err
	}
	for {
		if err := m.Boot(ctx, true); err != nil {
			return err
		}
		for to, from := range files {
			if err := m.Copy(ctx, from, to); err != nil {
				return err
			}
		}
		files = nil
		fmt.Printf("%s is up at %s: %s\n", m.Name(), m.Address(), script)
		if err := m.AwaitOff(ctx); err != nil {
			return err
		}
		fmt.Printf("%s has powered off\n", m.Name())
	}
}
