// Command ledger is a small database that must run once: ledger ADDRESS FILE. It stores the body of each POST request
// as a line, and answers when that is on disk. GET returns all lines. If another process already uses the file, it
// writes that to FILE.twice and exits.
package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: ledger ADDRESS FILE")
		os.Exit(2)
	}
	if err := serve(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "ledger:", err)
		os.Exit(1)
	}
}

func serve(address, path string) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return errors.Join(fmt.Errorf("another one has %s: %w", path, err), os.WriteFile(path+".twice", nil, 0o600))
	}
	var mu sync.Mutex
	server := http.Server{
		Addr: address, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == http.MethodGet {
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
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			w.WriteHeader(http.StatusOK)
		}),
	}
	return server.ListenAndServe()
}
