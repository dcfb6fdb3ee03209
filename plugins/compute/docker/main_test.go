package docker_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

// image is the image that every engine of these tests has.
const image = "instar/test:1"

// parallelFlag is the number of concurrent tests. Its default is higher than the number of processors, because the
// tests mostly wait for the engine and the kernel's network setup.
const parallelFlag = "test.parallel"

// engine is the engine that most tests share, with a default configuration. quiet is the engine of the conformance
// suite. It sets no packet filter rules, which would take twenty processes for a container with two ports, because the
// suite sends no requests to the published addresses. Both are nil if the user cannot run an engine.
var engine, quiet *dockertest.Engine

var onNewest = flag.Bool("newest", false, "run all tests with the newest engine and the containerd store")

func TestMain(m *testing.M) {
	if job := os.Getenv(roleEnv); job != "" {
		if err := runJob(job); err != nil {
			fmt.Println("error:", err)
			os.Exit(1)
		}
		select {} // until it is killed
	}
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == parallelFlag })
	if !given {
		if err := flag.Set(parallelFlag, strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
			fmt.Println("error:", err)
			os.Exit(1)
		}
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	err := startEngines(context.Background())
	switch {
	case errors.Is(err, dockertest.ErrNotRoot):
		return m.Run()
	case err != nil:
		fmt.Println("cannot start the engines:", errors.Join(err, stopEngines()))
		return 1
	}
	code := m.Run()
	if err := stopEngines(); err != nil {
		fmt.Println("an engine leaves something behind:", err)
		return 1
	}
	return code
}

func startEngines(ctx context.Context) error {
	var group sync.WaitGroup
	var errs [2]error
	group.Go(func() { engine, errs[0] = newEngine(ctx) })
	group.Go(func() { quiet, errs[1] = newEngine(ctx, "--iptables=false") })
	group.Wait()
	return errors.Join(errs[:]...)
}

// newEngine starts an engine and loads the image.
func newEngine(ctx context.Context, options ...string) (*dockertest.Engine, error) {
	if *onNewest {
		return loadImage(ctx, dockertest.StartNewest, options...)
	}
	return loadImage(ctx, dockertest.StartSparing, options...)
}

func loadImage(
	ctx context.Context, start func(context.Context, ...string) (*dockertest.Engine, error), options ...string,
) (*dockertest.Engine, error) {
	e, err := start(ctx, options...)
	if err != nil {
		return nil, err
	}
	if _, err := e.Busybox(ctx, image, nil, `CMD ["sleep", "3600"]`); err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	return e, nil
}

func stopEngines() error {
	var group sync.WaitGroup
	var errs [2]error
	for n, e := range []*dockertest.Engine{engine, quiet} {
		if e != nil {
			group.Go(func() { errs[n] = e.Stop() })
		}
	}
	group.Wait()
	return errors.Join(errs[:]...)
}
