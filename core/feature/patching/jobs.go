package patching

import (
	"maps"
	"sync"
	"time"
)

// workers is how many jobs run at the same time. A job mostly waits for a registry.
const workers = 16

// jobs run beside the loop, so that a source that does not answer delays only its own service.
type jobs struct {
	group   sync.WaitGroup
	places  chan struct{}
	mu      sync.Mutex
	running map[string]bool
	times   map[string]time.Time
	told    map[string]string
}

func newJobs() *jobs {
	return &jobs{places: make(chan struct{}, workers), running: map[string]bool{}, times: map[string]time.Time{}, told: map[string]string{}}
}

// start runs do, unless a job with this name runs already or all workers are busy. Then a later round starts it.
func (j *jobs) start(name string, do func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.running[name] {
		return
	}
	select {
	case j.places <- struct{}{}:
	default:
		return
	}
	j.running[name] = true
	j.group.Go(func() {
		defer func() {
			j.mu.Lock()
			delete(j.running, name)
			j.mu.Unlock()
			<-j.places
		}()
		do()
	})
}

// names returns the names of the running jobs.
func (j *jobs) names() map[string]bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.running)
}

// wait returns when all jobs have ended.
func (j *jobs) wait() { j.group.Wait() }

// timeOf returns the time that setTime stored, or zero if this leader has stored none.
func (j *jobs) timeOf(what, name string) time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.times[what+"/"+name]
}

func (j *jobs) setTime(what, name string, at time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.times[what+"/"+name] = at
}

// isNews reports whether a text is not empty and differs from the last one with the same name.
func (j *jobs) isNews(name, text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	was := j.told[name]
	j.told[name] = text
	return text != "" && text != was
}
