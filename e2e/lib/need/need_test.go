package need

import (
	"errors"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestClosedPortStaysReserved(t *testing.T) {
	address := ClosedPort(t)
	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial: %v", err)
	}
	if _, err := net.Listen("tcp", address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("listen: %v", err)
	}
}

func TestAPlaceIsTakenOnlyWhenItIsFree(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		taken := make(chan *os.File, 3)
		for range 3 {
			go func() {
				place, err := takePlace(dir, 2)
				if err != nil {
					t.Error(err)
				}
				taken <- place
			}()
		}
		<-time.After(time.Minute)
		if len(taken) != 2 {
			t.Fatalf("%d tests have one of two places", len(taken))
		}
		for range 3 {
			_ = (<-taken).Close()
		}
	})
}

func TestSubtestsUseTheProcessorOfTheirTest(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("INSTAR_TEST_SCHEDULED", "") // below the runner of make test-repeated, no test would take a place
	var descend func(t *testing.T, depth int)
	descend = func(t *testing.T, depth int) {
		Processor(t)
		if depth > 0 {
			t.Run("below", func(t *testing.T) { descend(t, depth-1) })
		}
	}
	descend(t, runtime.NumCPU())
	if places, err := os.ReadDir(os.TempDir()); err != nil || len(places) != 1 {
		t.Errorf("the places %v were used: %v", places, err)
	}
}
