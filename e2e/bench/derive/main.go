// Command derive compares `instar-compute-docker derive` with the bare upgrade: apt-get update and install of the same
// package, in a container that runs already. It needs root, Docker and mmdebstrap.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/distro"
)

// maxAdded is how many seconds longer than the bare upgrade deriving may take.
const maxAdded = 3

func main() {
	bin := flag.String("bin", "build/bin", "folder with the binaries")
	rounds := flag.Int("rounds", 7, "number of measurements of each")
	report.ParseFlags("-rounds 1")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *bin, *rounds)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "derive:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, rounds int) (err error) {
	site, err := distro.Start(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Stop()) }()
	if err := site.Publish(ctx, "2"); err != nil {
		return err
	}

	bare, derived := make([]float64, rounds), make([]float64, rounds)
	for i := range rounds {
		bare[i], err = measureBare(ctx, site)
		if err != nil {
			return err
		}
		derived[i], err = measureDerive(ctx, site, bin)
		if err != nil {
			return err
		}
	}

	rows := []report.Row{
		{Case: "one package", Subject: "apt-get", Metric: "time", Value: report.Median(bare), Unit: "s"},
		{Case: "one package", Subject: "instar", Metric: "time", Value: report.Median(derived), Unit: "s"},
	}
	if err := report.Write(os.Stdout, "derive", rows); err != nil {
		return err
	}
	if added := rows[1].Value - rows[0].Value; added > maxAdded && !report.IsShort() {
		return fmt.Errorf("deriving adds %.1f s, more than %d s", added, maxAdded)
	}
	return nil
}

// bareScript prints the nanoseconds of the upgrade, so the start and the end of its container do not count.
const bareScript = `echo "$1" >/etc/apt/sources.list
began=$(date +%s%N)
{ apt-get update && apt-get install -y --only-upgrade "$2"; } >/dev/null 2>&1
echo $(($(date +%s%N) - began))
grep -qx 2 /version`

func measureBare(ctx context.Context, site *distro.Site) (seconds float64, err error) {
	out, err := site.Shell(ctx, `docker run --rm "$@"`,
		distro.Image, "sh", "-ec", bareScript, "sh", site.Sources(), distro.Package)
	if err != nil {
		return 0, err
	}
	nanoseconds, err := strconv.ParseInt(out, 10, 64)
	return time.Duration(nanoseconds).Seconds(), err
}

func measureDerive(ctx context.Context, site *distro.Site, bin string) (seconds float64, err error) {
	parent, err := site.Engine.API.ImageInspect(ctx, distro.Image)
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "instar-compute-docker"), "derive")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(`{"config": {"endpoint": %q}, "parent": {"digest": %q},
		"packages": [{"name": %q, "type": "deb"}], "env": {"APT_SOURCES": %q}}`,
		site.Engine.Endpoint, parent.ID, distro.Package, site.Sources()))

	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w\n%s", err, out)
	}
	return time.Since(began).Seconds(), nil
}
