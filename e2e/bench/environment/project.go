package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/instarhq/instar/e2e/bench/report"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const siblingImage = "127.0.0.1:1/sibling:1"

// siblingFormat declares a service, with its name and further attributes.
const siblingFormat = `service %q {
  %s
  artifact { source = "` + siblingImage + `" }
  compute "docker" { command = ["serve", "ms", ":80"] }
  port "http" { number = 80 }
  health "http" { healthy_for = "100ms" }
  rollout { bake = "0s" }
}
`

// pairs are callers with their callees. Each caller has a route at its port.
var pairs = []struct {
	name, project string
	port          int
}{{"plain", "", 8080}, {"project", "shop", 8081}}

// measureProject measures calls by name between containers, with and without a project.
func measureProject(ctx context.Context, dir string, rounds int) (rows []report.Row, err error) {
	engine, err := dockertest.Start(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, engine.Stop()) }()

	instard, err := startBeside(ctx, engine, dir)
	if instard != nil {
		defer func() { err = errors.Join(err, instard.Teardown(context.WithoutCancel(ctx))) }()
	}
	if err != nil {
		return nil, err
	}
	if err := applyPairs(ctx, instard, dir); err != nil {
		return nil, err
	}

	for _, way := range []struct{ name, query string }{{"open connection", "?keep"}, {"new connection", ""}} {
		took := map[string][]float64{}
		for range rounds {
			for _, pair := range pairs {
				each, err := timeCalls(ctx, fmt.Sprintf("http://%s:%d/time/api:80%s", engine.Address, pair.port, way.query))
				if err != nil {
					return nil, fmt.Errorf("%s: %w", pair.name, err)
				}
				took[pair.name] = append(took[pair.name], each...)
			}
		}

		median := func(name string) float64 { return at(slices.Sorted(slices.Values(took[name])), 50) }
		plain, project := median("plain"), median("project")
		rows = append(rows,
			report.Row{Case: way.name, Subject: "without a project", Metric: "p50", Value: plain, Unit: "ms"},
			report.Row{Case: way.name, Subject: "in a project", Metric: "p50", Value: project, Unit: "ms"},
			report.Row{Case: way.name, Subject: "in a project", Metric: "of without", Value: 100 * project / plain, Unit: "%"})
	}
	return rows, nil
}

// startBeside gives an engine the image, and runs instard in its network, which has no way out.
func startBeside(ctx context.Context, engine *dockertest.Engine, dir string) (*node.Node, error) {
	repository, err := node.Repository()
	if err != nil {
		return nil, err
	}
	enter := func(command []string) []string {
		return append([]string{"nsenter", "--net=" + engine.Namespace()}, command...)
	}

	program := filepath.Join(dir, "sibling")
	for _, command := range [][]string{
		{"env", "CGO_ENABLED=0", "go", "-C", repository, "build", "-o", program, "./e2e/apps/sibling"},
		enter([]string{"ip", "route", "delete", "default"}),
	} {
		if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%v: %w\n%s", command, err, out)
		}
	}

	data, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	files := []dockertest.File{{Path: "sibling", Data: data, Mode: 0o755}}
	if _, err := engine.Import(ctx, siblingImage, files, `ENTRYPOINT ["/sibling"]`); err != nil {
		return nil, err
	}

	config := filepath.Join(dir, "instard.hcl")
	text := fmt.Appendf(nil, "compute \"docker\" \"local\" { endpoint = %q }\ntraffic \"proxy\" \"local\" {}\n",
		engine.Endpoint)
	if err := os.WriteFile(config, text, 0o600); err != nil {
		return nil, err
	}
	return node.Start(ctx, node.Options{
		Bin: filepath.Join(repository, "build/bin"), DataDir: filepath.Join(dir, "p"), Config: config, Wrap: enter,
	})
}

func applyPairs(ctx context.Context, instard *node.Node, dir string) error {
	var text []byte
	for _, pair := range pairs {
		project := fmt.Sprintf("project = %q\n", pair.project)
		text = fmt.Appendf(text, siblingFormat, pair.name+"-api", project)
		text = fmt.Appendf(text, siblingFormat, pair.name,
			project+fmt.Sprintf("names = { api = \"%s-api\" }\nroute %[1]q { listen = \":%d\" }", pair.name, pair.port))
	}

	file := filepath.Join(dir, "pairs.hcl")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	if out, err := instard.CLI(ctx, "apply", "-yes", file); err != nil {
		return fmt.Errorf("apply: %w\n%s", err, out)
	}
	return nil
}

// timeCalls lets a container call another, and returns how long each call took, in milliseconds.
func timeCalls(ctx context.Context, url string) (took []float64, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}

	for word := range strings.FieldsSeq(strings.TrimPrefix(string(body), "ms")) {
		ms, err := strconv.ParseFloat(word, 64)
		if err != nil {
			return nil, fmt.Errorf("%s answers %q", url, body)
		}
		took = append(took, ms)
	}
	return took, nil
}
