package host

import (
	"runtime"
	"testing"
)

// A lock belongs to an open file, so other programs see the places as these calls do.
func TestMachinesGetDifferentProcessors(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	giveBack := map[int]func() error{}
	last := 0
	for range runtime.NumCPU() {
		processor, place, err := takeProcessor()
		if err != nil || giveBack[processor] != nil {
			t.Fatalf("processor %d, %v, after %d others", processor, err, len(giveBack))
		}
		giveBack[processor], last = place.Close, processor
	}

	if err := giveBack[last](); err != nil {
		t.Fatal(err)
	}
	if processor, _, err := takeProcessor(); processor != last || err != nil {
		t.Errorf("processor %d, %v, want the free one, %d", processor, err, last)
	}
}
