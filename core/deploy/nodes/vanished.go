package nodes

import (
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/core/platform/heartbeat"
)

// node_grace is long because a silent node often has only lost its instard, while its instances still serve. A machine
// whose kernel answers nothing serves no one, so its instances are replaced after half of that time.

const (
	// kernelLimit is how long a kernel may take to accept or refuse a connection. It allows for one lost packet.
	kernelLimit = 2500 * time.Millisecond
	// kernelEvery is the least time between two tests of one machine.
	kernelEvery = time.Second
)

// KernelTest reports whether the machine of a node neither accepts nor refuses a connection before ctx ends.
type KernelTest func(ctx context.Context, node string) (isSilent bool)

// kernels has the results of the tests of silent nodes in one term.
type kernels struct {
	test KernelTest // nil: there are no other machines

	mu      sync.Mutex
	results map[string]kernelResult
}

type kernelResult struct {
	silences int // tests in a row
	began    time.Time
}

// hasVanished reports whether the machine of a node is gone. It keeps a test running while the node is silent.
func (w *watcher) hasVanished(node string, sight *heartbeat.Sight, l limits) bool {
	k := &w.kernels
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.test == nil || sight.Silent <= l.unreachable || sight.Silent > l.down {
		delete(k.results, node)
		return false
	}

	last := k.results[node]
	if time.Since(last.began) >= kernelEvery {
		w.Jobs.Start("kernel of "+node, func(ctx context.Context) { k.run(ctx, node) })
	}
	return last.silences >= 2 && sight.Silent > l.down/2
}

func (k *kernels) run(ctx context.Context, node string) {
	ctx, cancel := context.WithTimeout(ctx, kernelLimit)
	defer cancel()
	result := kernelResult{began: time.Now()}
	isSilent := k.test(ctx, node)

	k.mu.Lock()
	defer k.mu.Unlock()
	if isSilent {
		result.silences = k.results[node].silences + 1
	}
	k.results[node] = result
}
