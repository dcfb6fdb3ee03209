// Command demo is the program of `make demo`. It runs the real binaries through the five use cases under load, and
// checks all responses. The exit code is 0 only if customers noticed nothing.
//
// With -full, it also breaks the application in typical ways, prints a table at the end, and writes the results as
// JSON. With -patching, it is the program of `make demo-patching`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

func main() {
	bin := flag.String("bin", "build/bin", "folder with the binaries")
	out := flag.String("out", "build/demo.json", "file for the figures")
	patched := flag.Bool("patching", false, "tell the story of a vulnerable package instead, which has no figures")
	full := flag.Bool("full", false, "tell the long story, with figures")
	keep := flag.Bool("keep", false, "keep the cluster running at the end, with its console, until Ctrl-C")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	scenes := useCases
	switch {
	case *patched:
		scenes = patching
	case *full:
		scenes = story
	}
	err := perform(ctx, *bin, targets, scenes, func(s *stage) (err error) {
		if *full && !*patched {
			err = s.conclude(ctx, *out)
		}
		if *keep {
			err = errors.Join(err, s.keep(ctx))
		}
		return err
	})
	if err == nil && *patched && !*keep {
		err = performDeriving(ctx, *bin)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// perform runs the scenes and then end, and always cleans up.
func perform(
	ctx context.Context, bin string, config func(node int) string, scenes []scene, end func(*stage) error,
) (err error) {
	s, err := open(ctx, bin, config)
	if err != nil {
		return err
	}
	defer func() { err = s.close(err) }()
	for i, scene := range scenes {
		s.title(i+1, scene.title)
		if err := scene.play(ctx, s); err != nil {
			return fmt.Errorf("scene %d, %s: %w", i+1, scene.title, err)
		}
	}
	return end(s)
}

// conclude checks the responses and writes the results.
func (s *stage) conclude(ctx context.Context, out string) error {
	figures, err := s.judge(ctx)
	if err != nil {
		return err
	}
	figures.print(s)
	if err := figures.write(out); err != nil {
		return err
	}
	s.say("figures written to %s", out)
	return figures.verdict()
}

// keep serves the console of the cluster until ctx ends.
func (s *stage) keep(ctx context.Context) error {
	fmt.Printf("\nThe cluster runs until you press Ctrl-C.\n  shop     http://%s/\n"+
		"  client   INSTAR_ADDR=%s %s status\n  console  ",
		s.shop, s.node.Address, s.node.Binary("instar"))
	console := exec.CommandContext(ctx, s.node.Binary("instar"), "console")
	console.Env, console.Stdout, console.Stderr = s.node.Environment(), os.Stdout, os.Stderr
	if err := console.Run(); ctx.Err() == nil {
		return err
	}
	return nil
}
