package chaos

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/lib/lab"
)

// askEvery is the interval at which a customer sends requests to each proxy, alternately on a keep-alive and on a new
// connection.
const askEvery = 60 * time.Millisecond

// complaint is a failed request.
type complaint struct {
	at   time.Time
	host int
	why  string
}

// customers send requests to the proxy of every host and record failures.
type customers struct {
	lab *lab.Lab

	mu         sync.Mutex
	asked      int
	complaints []complaint
}

func (c *customers) run(ctx context.Context, host int) {
	kept := &http.Client{
		Transport: &http.Transport{DialContext: c.lab.Dial, MaxIdleConnsPerHost: 2}, Timeout: 10 * time.Second,
	}
	fresh := &http.Client{
		Transport: &http.Transport{DialContext: c.lab.Dial, DisableKeepAlives: true}, Timeout: 10 * time.Second,
	}
	defer kept.CloseIdleConnections()
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for n := 0; ; n++ {
		client := kept
		if n%2 == 1 {
			client = fresh
		}
		began := time.Now()
		err := ask(ctx, client, "http://"+c.lab.Address(host)+":8080/api/products")
		if ctx.Err() != nil {
			return
		}
		c.mu.Lock()
		c.asked++
		if err != nil {
			c.complaints = append(c.complaints, complaint{began, host, err.Error()})
		}
		c.mu.Unlock()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func ask(ctx context.Context, client *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close() // it has been read
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s", resp.Status)
	}
	return nil
}

// window is a time in which requests may fail.
type window struct{ from, to time.Time }

// unexcused returns the failures outside of all windows. Requests that started before a window can fail because of
// it.
func (c *customers) unexcused(windows []window) []complaint {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []complaint
	for _, complaint := range c.complaints {
		excused := false
		for _, w := range windows {
			excused = excused || complaint.at.After(w.from.Add(-10*time.Second)) && complaint.at.Before(w.to)
		}
		if !excused {
			out = append(out, complaint)
		}
	}
	return out
}
