package verify

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// endurance is a little longer than the usual defaults of backends, which are 10 and 30 seconds.
const endurance = 32 * time.Second

// harness returns the functions that act on the processes of a target, and on the backend if the options have them.
func (p *processes) harness() sdktest.Harness {
	o := p.v.options
	h := sdktest.Harness{
		Rounds: o.Rounds, Patience: o.Patience, Soon: o.Soon, Endurance: cmp.Or(o.Endurance, endurance), Log: p.log,
	}
	if runtime.GOOS == "linux" {
		h.Footprint = func(t sdktest.T) int {
			n, err := sdktest.FootprintOf(p.last.State().PID)
			if err != nil {
				t.Fatalf("%v", err)
			}
			return n
		}
	}
	if o.Backend.Stop != nil {
		h.Stop = func(t sdktest.T) { must(t, p.v.outside.stop(t.Context(), p.target.request)) }
		h.Start = func(t sdktest.T) { must(t, p.v.outside.start(t.Context(), p.target.request)) }
	}
	if o.Backend.Slow != nil {
		h.Slow = func(t sdktest.T, by time.Duration) { must(t, p.v.outside.delay(t.Context(), p.target.request, by)) }
	}
	if o.Backend.Foreign != nil {
		h.Foreign = p.foreign
	}
	return h
}

// foreign also finds what the driver has changed during earlier checks.
func (p *processes) foreign(t sdktest.T) string {
	text, err := p.v.outside.readForeign(t.Context(), p.target.request)
	if err != nil {
		text = err.Error()
	}
	if first := p.v.outside.foreign; text != first {
		t.Fatalf("the driver has changed or removed configuration that is not its own: it is %.300q, and it was %.300q",
			text, first)
	}
	return text
}

// log returns what the processes of the target have logged.
func (p *processes) log(t sdktest.T) string {
	data, err := os.ReadFile(filepath.Join(p.target.dir, "log"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the driver's log: %v", err)
	}
	return string(data)
}

// holds returns a function that lists the instances at the backend, or nil without the option.
func (p *processes) holds() func(sdktest.T) []string {
	if p.v.options.Backend.Holds == nil {
		return nil
	}
	return func(t sdktest.T) []string {
		list, err := p.v.outside.holds(t.Context(), p.target.request)
		must(t, err)
		return list
	}
}

// written returns a function that reads the output of an instance, or nil without the option.
func (p *processes) written() func(sdktest.T, sdk.Instance) string {
	if p.v.options.Backend.Written == nil {
		return nil
	}
	return func(t sdktest.T, i sdk.Instance) string {
		text, err := p.v.outside.written(t.Context(), p.target.request, i)
		must(t, err)
		return text
	}
}

// change returns a function that changes an instance at the backend, or nil without the option.
func (p *processes) change() func(sdktest.T, string) {
	if p.v.options.Backend.Change == nil {
		return nil
	}
	return func(t sdktest.T, id string) { must(t, p.v.outside.change(t.Context(), p.target.request, id)) }
}

// must ends a check if a function of the backend has failed. The error is about the backend and not about the driver.
func must(t sdktest.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}
