package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// streams is the number of concurrent requests on a connection with HTTP/2.
const streams = 4

// h2load is wrk for HTTP/2, with as many concurrent requests. Only its log has the single latencies.
func h2load(ctx context.Context, requests int, d time.Duration, url string) (s sample, err error) {
	log, err := os.CreateTemp("", "h2load-")
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, log.Close(), os.Remove(log.Name())) }()
	ctx, cancel := context.WithTimeout(ctx, d+10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "h2load", fmt.Sprint("-c", max(1, requests/streams)), fmt.Sprint("-m", streams),
		fmt.Sprintf("--duration=%dms", d.Milliseconds()), "--log-file="+log.Name(), url).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "Application protocol: h2") {
		return s, errors.Join(fmt.Errorf("h2load: %s", out), err)
	}
	text, err := os.ReadFile(log.Name())
	if err != nil || len(text) == 0 {
		return s, errors.Join(fmt.Errorf("h2load has logged no request: %s", out), err)
	}
	var latencies []float64
	for line := range strings.Lines(string(text)) {
		var began, status, microseconds int64
		if _, err := fmt.Sscan(line, &began, &status, &microseconds); err != nil || status != 200 {
			return s, fmt.Errorf("a request failed: %s", line)
		}
		latencies = append(latencies, float64(microseconds)/1000)
	}
	slices.Sort(latencies)
	return sample{rate: float64(len(latencies)) / d.Seconds(), p99: latencies[len(latencies)*99/100]}, nil
}
