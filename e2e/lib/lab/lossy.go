package lab

import (
	"context"
	"fmt"
)

// DropLarge drops the packets between a host and the other hosts that have more bytes than size. The sender is not
// told, as on a link with a wrong MTU. Heal ends it.
func (l *Lab) DropLarge(ctx context.Context, i, size int) error {
	return l.DropLargeAfter(ctx, i, size, 0)
}

// DropLargeAfter is DropLarge, but each direction of a link first passes some bytes in large packets.
func (l *Lab) DropLargeAfter(ctx context.Context, i, size, passed int) error {
	// A virtual card passes a burst of small segments as one large packet, which no wire does.
	for host := 1; host <= l.hosts; host++ {
		if err := ip(ctx, "-n", l.namespace(host), "link", "set", "eth0", "gso_max_segs", "1"); err != nil {
			return err
		}
	}
	return l.dropAround(ctx, i, fmt.Sprintf("meta length > %d quota over %d bytes", size, passed))
}

// DropShare drops a share of the packets between a host and the other hosts, in each direction. Heal ends it.
func (l *Lab) DropShare(ctx context.Context, i, percent int) error {
	return l.dropAround(ctx, i, fmt.Sprintf("numgen random mod 100 < %d", percent))
}

// dropAround drops the packets on the links of a host that match an expression of nftables.
func (l *Lab) dropAround(ctx context.Context, i int, match string) error {
	drop := func(from, to int) error {
		return l.nft(ctx, to, fmt.Sprintf("add rule inet %s in ip saddr %s %s drop", table, l.Address(from), match))
	}

	for other := 1; other <= l.hosts; other++ {
		if other == i {
			continue
		}
		if err := drop(i, other); err != nil {
			return err
		}
		if err := drop(other, i); err != nil {
			return err
		}
	}
	return nil
}
