// Command progress shows what `go test -json` does: a line for each package when it ends, the output of a failed test
// at once, and a sign of life in between. Its last lines name the failed tests, and those that were left out.
package main

import (
	"bufio"
	"flag"
	"log"
	"os"
	"time"
)

// silence is the longest time without a line.
const silence = 20 * time.Second

func main() {
	again := flag.String("again", "", "a `folder` that gets the failed tests, if a second attempt can decide on all")
	flag.Parse()

	lines := make(chan string)
	go func() {
		defer close(lines)
		for in := bufio.NewReader(os.Stdin); ; {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			lines <- line
		}
	}()
	r := newRun(os.Stdout)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case line, more := <-lines:
			if !more {
				status := r.finish()
				if *again != "" {
					if err := r.failures.write(*again); err != nil {
						log.Fatal(err)
					}
				}
				os.Exit(status)
			}
			r.read(line)
		case <-tick.C:
			if time.Since(r.lastLine) >= silence {
				r.showRunning()
			}
		}
	}
}
