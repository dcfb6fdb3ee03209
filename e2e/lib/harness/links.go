package harness

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// BuildCalls builds the program of examples/calls, once for all tests.
var BuildCalls = sync.OnceValues(func() (string, error) {
	program := filepath.Join(filepath.Dir(Built.Bin), "calls", "calls")
	build := exec.CommandContext(context.Background(), "go", "build", "-trimpath", "-o", program, "./examples/calls")
	build.Dir, build.Env = Built.Repository, append(os.Environ(), "CGO_ENABLED=0") // containers have no C library
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build examples/calls: %w\n%s", err, out)
	}
	return program, nil
})

// NamesNode is a node in a network namespace of its own, whose services run the program of examples/calls.
type NamesNode struct {
	*Cluster
	CallsProgram
	Wrap    func([]string) []string
	Address string
	Visitor *http.Client
}

// OnNode runs a command in the network of the node. It must succeed.
func (n *NamesNode) OnNode(line string) string {
	n.Helper()
	command := n.Wrap(strings.Fields(line))
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		n.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// CallsProgram has the artifact and compute blocks that run examples/calls, with %s for the name of its port.
type CallsProgram string

// BesideEngine runs commands in the network namespace of an engine.
func BesideEngine(engine *dockertest.Engine) func([]string) []string {
	return func(command []string) []string {
		return append([]string{"nsenter", "--net=" + engine.Namespace()}, command...)
	}
}
