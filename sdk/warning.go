package sdk

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

type warningsKey struct{}

type warnings struct {
	mu   sync.Mutex
	list []string
}

// WithWarnings returns a context for Resolve or CheckRoute, and a function that returns the driver's warnings.
func WithWarnings(ctx context.Context) (_ context.Context, collected func() []string) {
	w := &warnings{}
	return context.WithValue(ctx, warningsKey{}, w), func() []string {
		w.mu.Lock()
		defer w.mu.Unlock()
		return slices.Clone(w.list)
	}
}

// Warn adds a sentence to the plan of a service. A driver calls it with the context of Resolve or CheckRoute, if the
// artifact or the route may not be what the operator expects. Elsewhere it has no effect.
func Warn(ctx context.Context, format string, args ...any) {
	w, ok := ctx.Value(warningsKey{}).(*warnings)
	if !ok {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = append(w.list, fmt.Sprintf(format, args...))
}
