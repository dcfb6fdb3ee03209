package loop

import (
	"context"
	"sync"
)

// Jobs run beside the rounds of a term, so that a server that does not answer delays only its own job. Each has a name.
// They end with the term, and may write what their loop has declared. Safe for concurrent use.
type Jobs struct {
	ctx   context.Context // of the term
	group sync.WaitGroup

	mu      sync.Mutex
	running map[string]*job
}

type job struct {
	cancel context.CancelFunc
	ended  chan struct{}
}

func newJobs(ctx context.Context) *Jobs { return &Jobs{ctx: ctx, running: map[string]*job{}} }

// Start runs do in the background, unless a job with this name runs already. It reports whether it has started do.
func (j *Jobs) Start(name string, do func(context.Context)) bool {
	return j.StartThen(name, do, func() {})
}

// StartThen is Start, and calls then when the job has ended and its name is free again.
func (j *Jobs) StartThen(name string, do func(context.Context), then func()) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.running[name] != nil {
		return false
	}
	ctx, cancel := context.WithCancel(j.ctx)
	started := &job{cancel: cancel, ended: make(chan struct{})}
	j.running[name] = started
	j.group.Go(func() {
		do(ctx)
		cancel()
		j.mu.Lock()
		delete(j.running, name)
		j.mu.Unlock()
		close(started.ended)
		then()
	})
	return true
}

// Stop cancels a job, if it runs, and waits for its end.
func (j *Jobs) Stop(name string) {
	j.mu.Lock()
	running := j.running[name]
	j.mu.Unlock()
	if running != nil {
		running.cancel()
		<-running.ended
	}
}

// Running returns the names of the running jobs.
func (j *Jobs) Running() map[string]bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	names := make(map[string]bool, len(j.running))
	for name := range j.running {
		names[name] = true
	}
	return names
}
