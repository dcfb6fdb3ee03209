package rollouts

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/sdktest"
)

func TestSessionPassesADumpUnchanged(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.Neighbours(t)
	shop := newReadmeShop(t, "")
	shop.declaration = strings.Replace(shop.declaration, "count = 3", "count = 1\n"+harness.OnNode("n1"), 1)
	shop.setRoute("target = \"edge1\"\n listen = \"" + sdktest.FreeAddress(t) + "\"")
	if out, err := m.Nodes[0].CLI(ctx, shop.release(200, noBake)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	const size = 200 << 20
	for where, n := range map[string]*node.Node{"its node": m.Nodes[0], "another node": m.Nodes[1]} {
		sent := sha256.New()
		got := sha256.New()
		stderr := &bytes.Buffer{}
		cmd := exec.CommandContext(ctx, n.Binary("instar"), "run", "shop", "--",
			"/bin/sh", "-c", "cat /dev/stdin; echo apart >&2; exit 5")
		cmd.Env = n.Environment()
		cmd.Stdin = io.TeeReader(io.LimitReader(rand.NewChaCha8([32]byte{1}), size), sent)
		cmd.Stdout, cmd.Stderr = got, stderr

		exit, isExit := errors.AsType[*exec.ExitError](cmd.Run())
		if !isExit || exit.ExitCode() != 5 || stderr.String() != "apart\n" {
			t.Fatalf("through %s: %v\n%s", where, exit, stderr)
		}
		if !bytes.Equal(sent.Sum(nil), got.Sum(nil)) {
			t.Errorf("through %s, the bytes have changed", where)
		}
		// The race detector needs more memory than that by itself.
		if memory := exit.SysUsage().(*syscall.Rusage).Maxrss << 10; memory > size*3/4 && !soak.Race() {
			t.Errorf("through %s, the client has needed %d MiB", where, memory>>20)
		}
	}
}
