package volumes

import (
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// Instances that share a new volume start together: one creates it while the others check it.
func TestVolumeIsNotLostWhileItIsCreated(t *testing.T) {
	const rounds, others = 30, 8
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(others + 1)) // so that the kernel interrupts checks half-way
	root := volumedir.Dir(filepath.Join(t.TempDir(), "volumes"))
	x := &Node{Name: "n1", Config: Config{Dir: string(root)}}
	view := state.New(coretest.NewStore()).View()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}
	check(root.Prepare("web", "uploads"))

	for number := 1; number <= rounds && !t.Failed(); number++ {
		vol := &core.Volume{Service: "web", Name: "uploads", Node: "n1", Number: number}
		dir := root.Volume(vol.Service, vol.Name, number)
		var started, checks sync.WaitGroup
		var created atomic.Bool
		started.Add(others)
		for range others {
			checks.Go(func() {
				started.Done()
				var err error
				for err == nil && !created.Load() {
					err = x.checkVolumeData(t.Context(), view, vol)
				}
				check(err)
			})
		}
		started.Wait()
		check(x.createVolume(t.Context(), dir, true, false))
		check(root.MarkCreated(vol))
		created.Store(true)
		checks.Wait()

		check(os.Remove(dir))
		if x.checkVolumeData(t.Context(), view, vol) == nil {
			t.Error("the loss of the directory is not reported")
		}
	}
}
