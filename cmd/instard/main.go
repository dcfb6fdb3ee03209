// Command instard is instar's daemon: one node of a cluster.
package main

//go:generate go test -run TestReferenceIsCurrent . -update

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/internal/build"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/core/platform/systemd"
)

// version is set by the build of a release. Otherwise main takes it from the Go build information.
var version = "dev"

func main() {
	sandbox.Main()
	version = build.Version(version)
	setHome()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args)
	stop()
	os.Exit(unit.exitStatus(exitCode(err)))
}

// runDaemon runs the daemon until it stops. After a restore it starts again with the new state.
func runDaemon(c *cli.Context) error {
	defer unit.limitStart(startPatience).Stop()
	hangups := catchHangups()
	config, err := configure(c)
	if err != nil {
		unit.checkConfiguration(err)
		return err
	}
	go hangups.serve(config.Logger)
	systemd.Prepare(config.Logger)
	for {
		err := runOnce(c, config)
		unit.checkEnd(err, config.DataDir)
		switch {
		case errors.Is(err, daemon.ErrRestored), errors.Is(err, daemon.ErrNotShutDown):
			config.Logger.Info("starting again: " + err.Error())
		case errors.Is(err, daemon.ErrReconfigured):
			config.Logger.Info("starting again: " + daemon.ErrReconfigured.Error())
			config, err = configure(c)
			if err != nil {
				unit.checkConfiguration(err)
				return err
			}
		case errors.Is(err, daemon.ErrLeft):
			config.Logger.Info(err.Error())
			return nil
		default:
			return err
		}
	}
}

// runOnce runs a daemon until it is stopped or fails.
func runOnce(c *cli.Context, config daemon.Config) error {
	config.AwaitsMembership = func() { unit.report("waiting for `instar cluster init` or `instar cluster join`") }
	d, err := daemon.New(config)
	if err != nil {
		unit.checkConfiguration(err)
		return err
	}
	if err := d.Start(c.Context); err != nil {
		if errors.Is(c.Err(), context.Canceled) {
			config.Logger.Info("stopped before it was ready")
			return nil
		}
		return err
	}
	printAddress(d, c.Bool("dev"))
	unit.report("the API answers on " + d.Socket())
	signalled := context.AfterFunc(c.Context, func() {
		config.Logger.Info("stopping; drivers and instances keep running. To stop them: instard teardown -data-dir " +
			config.DataDir)
		_ = d.Close() // its error comes back below
	})
	failure := d.Wait()
	signalled()
	closed := d.Close()
	if failure == nil && closed == nil {
		config.Logger.Info("stopped")
	}
	return errors.Join(failure, closed)
}

// printAddress prints the address of the API, and with -dev the next commands.
func printAddress(d *daemon.Daemon, dev bool) {
	fmt.Fprintf(stderr(), "instard %s is ready on unix://%s\n", version, d.Socket())
	if address := d.Address(); address != nil {
		if d.Member() {
			fmt.Fprintf(stderr(), "          and on https://%s\n", address)
		} else {
			fmt.Fprintf(stderr(), "          and on http://%s, for every user of this machine\n", address)
		}
	}
	if dev {
		fmt.Fprintf(stderr(),
			"try:      export INSTAR_ADDR=unix://%s\n          instar status\n          instar apply FILE.hcl\n", d.Socket())
	}
}
