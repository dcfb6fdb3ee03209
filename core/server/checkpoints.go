package server

import (
	"context"

	"github.com/instarhq/instar/core"
)

// receipt answers a write with only its receipt.
func receipt(ctx context.Context, s *server, write func() (core.Receipt, error)) (*output[core.Receipt], error) {
	r, err := write()
	if err != nil {
		return nil, s.problem(ctx, err)
	}
	return &output[core.Receipt]{Body: r}, nil
}
