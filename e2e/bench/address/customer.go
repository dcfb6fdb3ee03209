package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	requestEvery   = 10 * time.Millisecond
	requestTimeout = 500 * time.Millisecond
)

// watch sends requests to the addresses in turn, without waiting for answers. It returns when the first request was
// answered after which none has failed; if the last one has failed, the present time.
func (s *stage) watch(ctx context.Context, lasts time.Duration) time.Time {
	answered := make([]time.Time, lasts/requestEvery)
	tick := time.NewTicker(requestEvery)
	defer tick.Stop()
	var group sync.WaitGroup
	for i := range answered {
		group.Go(func() {
			if s.get(ctx, s.ips[i%len(s.ips)]) == nil {
				answered[i] = time.Now()
			}
		})
		<-tick.C
	}
	group.Wait()
	since := time.Now()
	for i := len(answered) - 1; i >= 0 && !answered[i].IsZero(); i-- {
		since = answered[i]
	}
	return since
}

// get sends one request from the network of the clients, on a new connection.
func (s *stage) get(ctx context.Context, ip string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+net.JoinHostPort(ip, "8080")+"/api/products", http.NoBody)
	if err != nil {
		return err
	}
	transport := &http.Transport{DialContext: s.lab.Dial}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", ip, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
