package credentials_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
)

// requests has the times of the loop's requests for a certificate, since the beginning.
type requests struct {
	mu    sync.Mutex
	times []time.Duration
}

func (r *requests) add(at time.Duration) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.times = append(r.times, at)
	return len(r.times)
}

func (r *requests) all() []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.times)
}

// renewing runs the loop in a bubble of fake time.
func renewing(t *testing.T, s *credentials.Store, authority *ca.CA, random float64, fail func(n int) error) *requests {
	t.Helper()
	asked := &requests{}
	begin := time.Now()
	r := credentials.Renewal{
		Addresses: func() []string { return nil }, Logger: hclog.NewNullLogger(), Random: func() float64 { return random },
		Sign: func(_ context.Context, csr []byte) (string, []string, error) {
			if err := fail(asked.add(time.Since(begin))); err != nil {
				return "", nil, err
			}
			issued, err := authority.SignNode(csr, "n1", time.Now())
			return issued.PEM, []string{authority.PEM()}, err
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Renew(ctx, r) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the loop ended with %v", err)
		}
	})
	return asked
}

const day = 24 * time.Hour

func TestCertificateIsRenewedInTime(t *testing.T) {
	for random, want := range map[float64]time.Duration{0: 45 * day, 0.999: 72 * day} {
		synctest.Test(t, func(t *testing.T) {
			authority := newCA(t, cluster)
			s := member(t, authority, "n1", time.Now())
			first := serial(t, s)
			asked := renewing(t, s, authority, random, func(int) error { return nil })
			<-time.After(want - time.Hour)
			if len(asked.all()) != 0 {
				t.Fatalf("requested after only %v", asked.all())
			}
			<-time.After(2 * time.Hour)
			synctest.Wait()
			if len(asked.all()) != 1 || serial(t, s) == first {
				t.Fatalf("%d requests, serial %s, before %s", len(asked.all()), serial(t, s), first)
			}
			<-time.After(want + time.Hour)
			synctest.Wait()
			if len(asked.all()) != 2 {
				t.Errorf("%d requests in two lifetimes", len(asked.all()))
			}
		})
	}
}

// If the clock of the signing node is two days ahead, all other nodes would refuse the new certificate for a day. So
// the node keeps the current one, and requests another one.
func TestCertificateOfTheFutureIsNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority := newCA(t, cluster)
		s := member(t, authority, "n1", time.Now())
		first := serial(t, s)
		var behind atomic.Int64
		s.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
		asked := renewing(t, s, authority, 0, func(int) error { return nil })
		behind.Store(int64(2 * day)) // of the signer's clock, that is
		<-time.After(47*day + time.Hour)
		synctest.Wait()
		if len(asked.all()) == 0 || serial(t, s) != first {
			t.Fatalf("%d requests, serial %s, before %s", len(asked.all()), serial(t, s), first)
		}
		behind.Store(0)
		<-time.After(time.Hour)
		synctest.Wait()
		if serial(t, s) == first {
			t.Errorf("the clocks agree again, and the certificate is still the old one; %d requests", len(asked.all()))
		}
	})
}

func TestRenewalIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority := newCA(t, cluster)
		s := member(t, authority, "n1", time.Now())
		first := serial(t, s)
		asked := renewing(t, s, authority, 0, func(n int) error {
			if n <= 12 {
				return core.Errorf(core.CodeUnavailable, "no leader")
			}
			return nil
		})
		<-time.After(46 * day)
		synctest.Wait()
		if len(asked.all()) != 13 || serial(t, s) == first {
			t.Fatalf("asked %d times", len(asked.all()))
		}
		for i := 1; i < len(asked.all()); i++ {
			wait := asked.all()[i] - asked.all()[i-1]
			if want := min(10*time.Second<<(i-1), 10*time.Minute); wait != want {
				t.Errorf("wait %d is %s, want %s", i, wait, want)
			}
		}
	})
}

// The loop renews the certificate of a node that joins while it runs, and also after the clock has jumped.
func TestRenewalBeginsWithTheJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority := newCA(t, cluster)
		s := open(t, t.TempDir())
		var ahead atomic.Int64
		s.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		asked := renewing(t, s, authority, 0, func(int) error { return nil })
		<-time.After(30 * day)
		install(t, s, authority, "n1", time.Now())
		<-time.After(44 * day)
		synctest.Wait()
		if len(asked.all()) != 0 {
			t.Fatalf("asked after %v", asked.all())
		}
		ahead.Store(int64(2 * day))
		<-time.After(15 * time.Minute)
		synctest.Wait()
		if len(asked.all()) == 0 {
			t.Error("the clock's jump was not seen")
		}
	})
}
