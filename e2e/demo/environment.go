package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/e2e/lib/node"
)

// switchTogether switches three services that call each other, and rolls them back. Each answer names the versions of
// all three.
func switchTogether(ctx context.Context, s *stage) error {
	program := filepath.Join(s.dir, "market")
	if err := node.BuildPackage(ctx, s.repository, "./examples/environment",
		filepath.Join(program, "environment")); err != nil {
		return err
	}
	listen, err := node.FreeAddress()
	if err != nil {
		return err
	}
	apply := func(version string) error {
		return s.must(ctx, "apply", "-yes", "examples/environment/market.hcl", "-var", "artifact="+program,
			"-var", "listen="+listen,
			"-var", "bake=0s", "-var", "version="+version)
	}
	if err := apply("1"); err != nil {
		return err
	}
	readers := readMarket(ctx, "http://"+listen+"/")
	err = apply("2")
	if err == nil {
		err = s.must(ctx, "rollback", "-environment", "market")
	}
	answers, wrong := readers()
	s.say("%d requests through web, api and search; %d failed or had answers of both versions: %v",
		total(answers), len(wrong), answers)
	if len(wrong) > 0 {
		err = errors.Join(err, fmt.Errorf("for example: %s", wrong[0]))
	}
	return errors.Join(err, s.must(ctx, "environment", "remove", "market", "-services", "-yes"))
}

// readMarket sends requests until the returned function is called, which returns how often each answer came, and the
// wrong ones.
func readMarket(ctx context.Context, url string) func() (answers map[string]int, wrong []string) {
	ctx, stop := context.WithCancel(ctx)
	answers, wrong := map[string]int{}, []string(nil)
	var group sync.WaitGroup
	group.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			text, err := read(url)
			if err != nil {
				text = err.Error()
			}
			answers[text]++
			if strings.Count(text, " 1") != 3 && strings.Count(text, " 2") != 3 {
				wrong = append(wrong, text)
			}
			<-tick.C
		}
	})
	return func() (map[string]int, []string) {
		stop()
		group.Wait()
		return answers, wrong
	}
}

func read(url string) (string, error) {
	response, err := http.Get(url) //nolint:gosec,noctx // an address of the demo, which is bounded
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // read only
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

func total(answers map[string]int) (n int) {
	for _, count := range answers {
		n += count
	}
	return n
}
