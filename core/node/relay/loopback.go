package relay

import (
	"fmt"
	"os"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Loopback returns an identifier of the loopback interface that this process sees. Each network namespace of each
// machine has its own, and it changes when the machine boots.
func Loopback() (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("name of the loopback interface: %w", err)
	}
	namespace, err := os.Readlink("/proc/self/ns/net") // net:[4026531840]
	if err != nil {
		return "", fmt.Errorf("name of the loopback interface: %w", err)
	}
	digest := core.DigestBytes([]byte(strings.TrimSpace(string(boot)) + " " + namespace))
	return digest.Short(), nil
}

// sharesLoopback reports whether another node has the same loopback interface as this one. An older instard does not
// publish the name of its interface. Such a node shares it if its cluster address is a loopback address, because only
// nodes of the same machine can reach that.
func (r *Relay) sharesLoopback(view state.Reader, node string) bool {
	if node == r.cfg.Node {
		return true
	}
	if n, _ := state.Nodes.Get(view, node); n.Loopback != "" && r.cfg.Loopback != "" {
		return n.Loopback == r.cfg.Loopback
	}
	m, _ := state.Members.Get(view, node)
	return state.IsLoopback(m.Address)
}
