package transfer

import (
	"context"
	"net"
	"testing"
	"time"
)

// SetMaxSilence changes the limit until the test ends.
func SetMaxSilence(t *testing.T, limit time.Duration) {
	before := maxSilence
	maxSilence = limit
	t.Cleanup(func() { maxSilence = before })
}

// PullListed does what Pull does when the source lists a name as changed.
func PullListed(ctx context.Context, dial func(context.Context) (net.Conn, error), to, name string) error {
	target, err := lockDirectory(ctx, to)
	if err != nil {
		return err
	}
	defer func() { _ = target.Close() }()

	list := &fileList{option: "--sparse"}
	defer list.close()
	if err := list.add(to, []byte(name)); err != nil {
		return err
	}
	if err := clearEnd(to, name, 0); err != nil {
		return err
	}
	return (&puller{dial: dial, target: target}).copyList(ctx, list)
}
