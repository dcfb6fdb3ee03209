// Package clock builds an instard whose wall clock can be set while it runs. The monotonic clock and the clocks of
// other processes do not change.
//
// An additional source file replaces time.Now in the running process. Changing the package time itself would take
// minutes, because all packages depend on it. This works only on linux/amd64; see Supported.
package clock

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
)

//go:embed testdata/clock.go.txt
var source []byte

// variable is the environment variable with the path of the clock setting.
const variable = "INSTAR_TEST_CLOCK"

// Supported reports whether this machine can run such an instard.
func Supported() bool { return runtime.GOOS == "linux" && runtime.GOARCH == "amd64" }

// Build builds a folder with binaries that contains an instard with a settable clock.
func Build(ctx context.Context, repository string, v node.Variant) error {
	v.Files = map[string][]byte{"cmd/instard/testclock.go": source}
	return node.BuildVariant(ctx, repository, v)
}

// Clocks has the clock settings of several nodes. They stay when a node restarts.
type Clocks struct{ dir string }

// New stores the settings in a folder.
func New(dir string) *Clocks { return &Clocks{dir} }

func (c *Clocks) file(node int) string { return filepath.Join(c.dir, fmt.Sprint("clock", node)) }

// BuildWithTraffic is Build, and gives all proxies and relays the clock of node 1. They check the dates of the nodes'
// certificates. Drivers do not inherit the environment, so the path of the setting is built in.
func (c *Clocks) BuildWithTraffic(ctx context.Context, repository string, v node.Variant) error {
	fixed := bytes.Replace(source, []byte(`os.Getenv("`+variable+`")`), []byte(strconv.Quote(c.file(1))), 1)
	v.Files = map[string][]byte{"cmd/instard/testclock.go": source}
	v.Drivers = []string{"instar-traffic-proxy", "instar-traffic-relay"}
	for _, driver := range v.Drivers {
		v.Files["cmd/"+driver+"/testclock.go"] = fixed
	}
	return node.BuildVariant(ctx, repository, v)
}

// Wrap changes the command line of a node, so that it has its own clock.
func (c *Clocks) Wrap(node int, command []string) []string {
	return append([]string{"env", variable + "=" + c.file(node)}, command...)
}

// Set sets the wall clock of a node to that of the machine plus an offset, in whole seconds. The node may be stopped.
// A running node uses it within milliseconds; see Await.
func (c *Clocks) Set(node int, offset time.Duration) error {
	next := c.file(node) + ".next"
	if err := os.WriteFile(next, []byte(strconv.FormatInt(int64(offset/time.Second), 10)), 0o600); err != nil {
		return err
	}
	return os.Rename(next, c.file(node))
}

// Await waits until a running node uses the offset.
func (c *Clocks) Await(ctx context.Context, node int, offset time.Duration) error {
	want := strconv.FormatInt(int64(offset/time.Second), 10)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		data, err := os.ReadFile(c.file(node) + ".set")
		if err == nil && strings.TrimSpace(string(data)) == want {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("the clock of node %d is not set to %s: %w", node, offset, ctx.Err())
		}
	}
}
