package simulate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// crowdPause is the time between two customers of a crowd.
const crowdPause = 200 * time.Millisecond

// tally is a number of requests, and how many of them have failed.
type tally struct{ requests, failed float64 }

func (t tally) String() string {
	return fmt.Sprintf("%.0f requests with %.0f errors", t.requests, t.failed)
}

// ledger has all requests that the operator has sent.
type ledger struct {
	mu        sync.Mutex
	byService map[string]tally
}

func (l *ledger) add(service string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.byService[service]
	t.requests++
	if err != nil {
		t.failed++
	}
	l.byService[service] = t
}

// most returns what a service can have got. Each request to web may cause a call to db, whose end no customer sees.
func (l *ledger) most(service string) tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.byService[service]
	if calls := l.byService[web].requests; service == db {
		t.requests, t.failed = t.requests+calls, t.failed+calls
	}
	return t
}

// crowd is a steady stream of customers of one service. They do not wait for each other.
type crowd struct {
	stop  context.CancelFunc
	group sync.WaitGroup
}

// startCrowd sends customers through each node in turn, until judgeCounts or the end of the history.
func (p *player) startCrowd(ctx context.Context, service string) {
	if p.crowds[service] != nil {
		return
	}

	coming, stop := context.WithCancel(ctx)
	c, nodes := &crowd{stop: stop}, len(p.nodes)
	p.crowds[service] = c
	c.group.Go(func() {
		for i := 0; retry.Pause(coming, crowdPause) == nil; i++ {
			c.group.Go(func() { _, _ = p.ask(ctx, i%nodes, service, "", quiet) }) // the ledger has the result
		}
	})
}

func (p *player) stopCrowd(service string) {
	if c := p.crowds[service]; c != nil {
		c.stop()
		c.group.Wait()
		delete(p.crowds, service)
	}
}

// judgeCounts compares the load that instar has measured with the requests that were sent, and ends the crowd.
func (p *player) judgeCounts(ctx context.Context, service string) error {
	p.startCrowd(ctx, service)
	defer p.stopCrowd(service)

	// instar knows a rate from its second look at an instance, and holds back the two newest points.
	began, before := time.Now(), p.sent.most(service)
	if err := retry.Pause(ctx, 5*measure.Step); err != nil {
		return err
	}
	history, err := p.readLoad(ctx, service)
	if err != nil {
		return err
	}
	p.stopCrowd(service)

	sent, counted := p.sent.most(service), sumOf(history.Points)
	p.say(parseStep("count-requests "+service), fmt.Sprintf("sent %s, counted %s", sent, counted))
	if isTooMany(counted.requests, sent.requests) || isTooMany(counted.failed, sent.failed) {
		return violated("counts", "the load of %s has %s, but it has got %s", service, counted, sent)
	}

	isSteady := !p.judge.wasDisturbed && !p.hasUnfinished && sent.failed == before.failed
	if isSteady && service != db {
		return judgeRate(&history, began, (sent.requests-before.requests)/time.Since(began).Seconds())
	}
	return nil
}

// judgeEvidence checks that the rollouts of a service have together counted no more than it has got. These numbers are
// exact, so db is left out: tasks call it, too.
func (p *player) judgeEvidence(ctx context.Context) error {
	for _, service := range []string{web, api, blog, worker} {
		rollouts, err := p.api().Rollouts(ctx, client.List{Service: service, Limit: 1000})
		if err != nil && !core.IsNotFound(err) {
			return fmt.Errorf("list the rollouts of %s: %w", service, err)
		}

		var counted tally
		for _, v := range rollouts.Items {
			if e := v.Rollout.Evidence; e != nil {
				counted.requests += float64(e.New.Requests)
				counted.failed += float64(e.New.Errors)
			}
		}
		if sent := p.sent.most(service); counted.requests > sent.requests || counted.failed > sent.failed {
			return violated("counts", "the rollouts of %s have counted %s, but it has got %s", service, counted, sent)
		}
	}
	return nil
}

// isTooMany leaves some room, because instar stores rates, and a busy machine does not measure at even distances.
func isTooMany(counted, sent float64) bool { return counted > 1.5*sent+10 }

func sumOf(points []core.LoadPoint) (sum tally) {
	for _, point := range points {
		if point.Requests != nil {
			sum.requests += *point.Requests * measure.Step.Seconds()
		}
		if point.Errors != nil {
			sum.failed += *point.Errors * measure.Step.Seconds()
		}
	}
	return sum
}

// judgeRate checks that steady requests are not overlooked. Their rate may be unknown (I16), but not far too low.
func judgeRate(history *core.LoadHistory, began time.Time, sent float64) error {
	var rates []float64
	for _, point := range history.Points {
		if point.Requests != nil && point.At.After(began.Add(measure.Step)) {
			rates = append(rates, *point.Requests)
		}
	}
	if len(rates) > 0 && slices.Max(rates) < sent/2 {
		return violated("counts", "%s has got %.1f requests a second, and instar has counted %.1f",
			history.Service, sent, rates)
	}
	return nil
}

// readLoad asks for the chart of the console, for which the client has no call. A refusal, as for a deleted service,
// has no points.
func (w *world) readLoad(ctx context.Context, service string) (history core.LoadHistory, _ error) {
	socket := strings.TrimPrefix(w.api().Address(), "unix://")
	console := http.Client{Timeout: patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
	}}
	url := "http://localhost/v1/services/" + service + "/load?window=15m"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return history, err
	}

	response, err := console.Do(request)
	if err != nil && len(w.faults) > 0 {
		return history, nil // the fault may have struck the only node
	} else if err != nil {
		return history, fmt.Errorf("read the load of %s: %w", service, err)
	}
	err = json.NewDecoder(response.Body).Decode(&history)
	return history, errors.Join(err, response.Body.Close())
}

// drawCrowd lets customers come during a release, a crash, or the loss of a node.
func drawCrowd(d *drawer) string {
	during := d.pick("apply -yes FILE", "apply -yes -detach FILE; apply -yes FILE", "kill-instance SERVICE")
	if d.Nodes > 1 && d.IntN(2) == 0 {
		during = "vanish NODE; sleep 9s; heal"
	}
	return oneOf("crowd SERVICE; " + during + "; count-requests SERVICE")(d)
}
