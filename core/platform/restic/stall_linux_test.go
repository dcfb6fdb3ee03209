package restic

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestOnlyMissingProgressIsAStall(t *testing.T) {
	idle := func(ctx context.Context, _ io.Writer) error {
		<-ctx.Done()
		return nil
	}
	write := func(_ context.Context, w io.Writer) error {
		_, err := w.Write([]byte("data"))
		return err
	}

	for name, c := range map[string]struct {
		beside    func(ctx context.Context, a *activity, unread io.Writer)
		perSecond int64 // bytes that the kernel counts
		isStatus  bool  // they are messages
		isStall   bool
	}{
		"only timers":             {perSecond: 16, isStall: true},
		"only its status":         {perSecond: 1000, isStatus: true, isStall: true},
		"the lowest upload limit": {perSecond: 1 << 10},
		"a slow feed": {
			beside: func(ctx context.Context, a *activity, w io.Writer) { _ = a.runFeed(ctx, idle, w) },
		},
		"a feed that is not read": {
			beside: func(ctx context.Context, a *activity, w io.Writer) { _ = a.runFeed(ctx, write, w) }, isStall: true,
		},
		"a slow reader": {
			beside: func(ctx context.Context, a *activity, w io.Writer) { _ = write(ctx, a.stdout(&call{stdout: w})) },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*transferLimit)
			defer cancel()
			reader, unread := io.Pipe()
			defer func() { _ = reader.Close() }()
			a := new(activity)
			if c.beside != nil {
				go c.beside(ctx, a, unread)
			}

			var total int64
			began := time.Now()
			isStall := a.awaitStall(ctx, transferLimit, func() (int64, error) {
				more := c.perSecond * int64((transferLimit / samples).Seconds())
				if c.isStatus {
					_, _ = a.stdout(&call{}).Write(make([]byte, more))
				}
				total += more
				return total, nil
			})
			isMistimed := isStall && time.Since(began) != transferLimit
			if isStall != c.isStall || isMistimed {
				t.Errorf("%s: %t after %s", name, isStall, time.Since(began))
			}
		})
	}
}

func TestSilentStoreIsGivenUp(t *testing.T) {
	soak.Only(t)
	need.Program(t, "restic")
	defer func(transfer, query time.Duration) { transferLimit, queryLimit = transfer, query }(transferLimit, queryLimit)
	transferLimit, queryLimit = 3*time.Second, 2*time.Second

	calls := map[string]func(*Repository) error{
		"a query": func(r *Repository) error {
			_, err := r.Snapshots(t.Context(), "a")
			return err
		},
		"a backup": func(r *Repository) error {
			_, err := r.Backup(t.Context(), Source{Paths: []string{"file"}, Stream: func(_ context.Context, w io.Writer) error {
				_, err := w.Write(make([]byte, 1<<20))
				return err
			}})
			return err
		},
		"a restore": func(r *Repository) error { return r.Restore(t.Context(), "latest", t.TempDir(), false) },
	}

	var group sync.WaitGroup
	for name, peer := range silencetest.Hanging("application/json", "[") {
		store := peer.Listen(t, "tcp", "127.0.0.1:0")
		for kind, call := range calls {
			group.Go(func() {
				err := call(&Repository{Access: Access{Address: "rest:http://user:sesame-street@" + store + "/", Password: "a"}})
				if !errors.Is(err, errStalled) {
					t.Errorf("%s, %s: %v", kind, name, err)
				} else if !strings.Contains(err.Error(), store) || strings.Contains(err.Error(), "sesame") {
					t.Errorf("%s, %s: the error must name the store without its password: %v", kind, name, err)
				}
			})
		}
	}
	group.Wait()
}
