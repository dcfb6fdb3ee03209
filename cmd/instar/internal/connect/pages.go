package connect

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Pages reads all pages of a list.
func Pages[T any](read func(client.List) (core.Page[T], error)) ([]T, error) {
	var out []T
	list := client.List{Limit: 1000}
	for {
		p, err := read(list)
		if err != nil {
			return nil, err
		}
		out = append(out, p.Items...)
		if p.Next == "" {
			return out, nil
		}
		list.Cursor = p.Next
	}
}

// All reads all items of a list that match a filter.
func All[T any](ctx context.Context, read func(context.Context, client.List) (core.Page[T], error), filter client.List) ([]T, error) {
	return Pages(func(l client.List) (core.Page[T], error) {
		filter.Limit, filter.Cursor = l.Limit, l.Cursor
		return read(ctx, filter)
	})
}
