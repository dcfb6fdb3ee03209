package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
)

// requests is the number of requests of a round on each way.
const requests = 500

// measureHop measures the latency of calls with and without the link.
func measureHop(ctx context.Context, dir string, rounds int) (rows []report.Row, err error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	program := filepath.Join(dir, "calls", "calls")
	if err := node.BuildPackage(ctx, repository, "./examples/calls", program); err != nil {
		return nil, err
	}
	instard, err := node.Start(ctx, node.Options{
		Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(dir, "d"),
	})
	if instard != nil {
		defer func() { err = errors.Join(err, instard.Teardown(context.WithoutCancel(ctx))) }()
	}
	if err != nil {
		return nil, err
	}
	listen, err := node.FreeAddress()
	if err != nil {
		return nil, err
	}
	if out, err := instard.CLI(ctx, "apply", "-yes", filepath.Join(repository, "examples/calls/calls.hcl"),
		"-var", "artifact="+program, "-var", "listen="+listen, "-var", "api_count=1"); err != nil {
		return nil, fmt.Errorf("apply: %w\n%s", err, out)
	}
	direct, err := addressOf(ctx, instard)
	if err != nil {
		return nil, err
	}
	link, err := linkOf(ctx, instard)
	if err != nil {
		return nil, err
	}
	ways := []string{"direct", "link"}
	urls := map[string]string{"direct": "http://" + direct + "/", "link": link}
	took := map[string][]float64{}
	for range rounds {
		for _, way := range ways {
			each, err := call(ctx, urls[way])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", way, err)
			}
			took[way] = append(took[way], each...)
		}
	}
	for _, way := range ways {
		slices.Sort(took[way])
		rows = append(rows,
			report.Row{Case: "hop", Subject: way, Metric: "p50", Value: at(took[way], 50), Unit: "ms"},
			report.Row{Case: "hop", Subject: way, Metric: "p99", Value: at(took[way], 99), Unit: "ms"})
	}
	return append(rows, report.Row{
		Case: "hop", Subject: "link", Metric: "more than direct (p50)",
		Value: at(took["link"], 50) - at(took["direct"], 50), Unit: "ms",
	}), nil
}

// at returns a percentile of sorted values.
func at(sorted []float64, percent int) float64 { return sorted[len(sorted)*percent/100] }

// addressOf returns where the instance of api listens.
func addressOf(ctx context.Context, instard *node.Node) (string, error) {
	page, err := instard.API.Instances(ctx, client.List{Service: "api"})
	if err != nil {
		return "", err
	}
	for _, v := range page.Items {
		if v.Status != nil && v.Status.Healthy {
			return v.Status.Addresses["http"], nil
		}
	}
	return "", errors.New("no instance of api is healthy")
}

// linkOf returns the URL that the instances of web call, as the link's data plane listens there.
func linkOf(ctx context.Context, instard *node.Node) (string, error) {
	out, err := instard.CLI(ctx, "run", "web", "--", "/bin/sh", "-c", "echo calls=$CALLS")
	if err != nil {
		return "", fmt.Errorf("ask for the address: %w\n%s", err, out)
	}
	_, after, _ := strings.Cut(out, "calls=")
	url, _, found := strings.Cut(after, "\n")
	if !found {
		return "", fmt.Errorf("no address in %q", out)
	}
	return strings.TrimSpace(url) + "/", nil
}

// call sends requests one after the other, and returns how long each took, in milliseconds.
func call(ctx context.Context, url string) ([]float64, error) {
	var took []float64
	for range requests {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
		if err != nil {
			return nil, err
		}
		began := time.Now()
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return nil, err
		}
		_, err = io.Copy(io.Discard, res.Body)
		took = append(took, float64(time.Since(began).Nanoseconds())/1e6)
		if err := errors.Join(err, res.Body.Close()); err != nil {
			return nil, err
		}
		if res.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s answers %s", url, res.Status)
		}
	}
	return took, nil
}
