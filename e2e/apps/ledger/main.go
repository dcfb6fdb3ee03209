// Command ledger is a small database that must run once: ledger ADDRESS FILE. It stores the body of each POST request
// as a line, and answers when that is on disk. GET returns all lines. If another process already uses the file, it
// writes that to FILE.twice and exits. The header Process of each answer has its pid.
//
// With -shared, several processes may append to the file. Each line also goes to the address in NEXT, if set.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	shared := flag.Bool("shared", false, "let others use the file, too")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: ledger [-shared] ADDRESS FILE")
		os.Exit(2)
	}
	if err := serve(flag.Arg(0), flag.Arg(1), *shared); err != nil {
		fmt.Fprintln(os.Stderr, "ledger:", err)
		os.Exit(1)
	}
}

func serve(address, path string, shared bool) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil && !shared {
		return errors.Join(fmt.Errorf("another one has %s: %w", path, err), os.WriteFile(path+".twice", nil, 0o600))
	}
	var mu sync.Mutex
	server := http.Server{
		Addr: address, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			w.Header().Set("Process", strconv.Itoa(os.Getpid()))
			if r.Method != http.MethodPost {
				http.ServeFile(w, r, path)
				return
			}
			line, err := io.ReadAll(io.LimitReader(r.Body, 1<<10))
			if err == nil {
				_, err = file.WriteString(strings.TrimSpace(string(line)) + "\n")
			}
			if err == nil {
				err = file.Sync()
			}
			if next := os.Getenv("NEXT"); err == nil && next != "" {
				err = pass(r.Context(), next, string(line))
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			w.WriteHeader(http.StatusOK)
		}),
	}
	return server.ListenAndServe()
}

// pass sends a line to another ledger.
func pass(ctx context.Context, address, line string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address, strings.NewReader(line))
	if err != nil {
		return err
	}
	request.Close = true // a link over TCP ends open connections with their instance
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}
