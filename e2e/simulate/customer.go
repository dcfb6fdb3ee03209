package simulate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// briefly is how long a customer waits for a service that may be down.
const briefly = 700 * time.Millisecond

// ask sends one request to the route of a service on a node. With a number, it is a write.
func (w *world) ask(ctx context.Context, at int, service, number string, limit time.Duration) (a answer, err error) {
	defer func() { w.sent.add(service, err) }()
	method := http.MethodGet
	if number != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, fmt.Sprintf("http://127.0.0.1:%d/call", portOf(service)),
		strings.NewReader(number))
	if err != nil {
		return a, err
	}
	client := http.Client{Timeout: limit, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return w.lab.DialFrom(ctx, at+1, network, address)
		},
	}}
	response, err := client.Do(request)
	if err != nil {
		return a, err
	}
	err = errors.New(response.Status)
	if response.StatusCode == http.StatusOK {
		err = json.NewDecoder(response.Body).Decode(&a)
	}
	return a, errors.Join(err, response.Body.Close())
}

// visit is a customer of a service, who writes if it has data. Each one comes through the next node.
func (p *player) visit(ctx context.Context, service string, limit time.Duration) (unanswered, violation error) {
	p.visits++
	number, data := "", p.judge.data[volumeOwner[service]]
	if data != nil {
		number = strconv.Itoa(p.visits)
	}
	p.judge.asked = time.Now()
	a, unanswered := p.ask(ctx, p.sound(p.visits), service, number, limit)
	p.answers[service] = unanswered == nil && a.Service == service
	if service == db && p.answers[db] {
		p.custody.writes = append(p.custody.writes, number)
		if a.Instance != p.judge.services[db].last.Instance {
			p.readFailovers(ctx, p.sound(p.visits))
		}
	}
	if unanswered == nil {
		return nil, p.judge.see(service, number, a)
	}
	if data != nil {
		data.unanswered = append(data.unanswered, number)
	}
	return unanswered, nil
}

// visitAll visits each service after a step. c has what the step has promised.
func (p *player) visitAll(ctx context.Context, c *claim) error {
	isBinding := c.isFinal && !p.judge.wasDisturbed && !p.hasUnfinished
	for _, service := range services {
		limit, mustServe := briefly, isBinding && slices.Contains(c.serving, service)
		if mustServe {
			limit = commandLimit
		}
		switch unanswered, err := p.visit(ctx, service, limit); {
		case err != nil:
			return err
		case mustServe && unanswered != nil:
			return violated("exit", "%s does not answer after exit code 0: %v", service, unanswered)
		case isBinding && p.answers[service] && slices.Contains(c.silent, service):
			return violated("exit", "%s still answers after exit code 0", service)
		}
	}
	if err := p.judgeDisks(ctx); err != nil {
		return err
	}
	return judgeNotes(p.read("notes/births"), p.read("notes/violations"))
}

// keepAsking is a steady customer of web. stop returns the first failure.
func (w *world) keepAsking(ctx context.Context) (stop func() error) {
	asking, cancel := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && retry.Pause(asking, 20*time.Millisecond) == nil; i++ {
			_, err = w.ask(ctx, i%len(w.nodes), web, "", commandLimit)
		}
		failed <- err
	}()
	return func() error {
		cancel()
		return <-failed
	}
}
