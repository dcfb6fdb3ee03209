// Command clerk is the web service of the tests on real hosts. It stores rows in PostgreSQL, or passes its requests on
// to another clerk.
//
//	POST /rows   stores the body as a row, and answers after the commit
//	GET /rows    returns all rows in the order in which they came
//	GET /ticks   sends a line five times a second for ever, each from the same session of the database
//	/health      answers at once
//
// After SIGUSR1 it waits, stores the row "NAME stopped", and exits. So that row proves that it got this signal and
// enough time, and that the services behind it were still there. Any other signal ends it without the row.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

var (
	name     = flag.String("name", "", "the name in the last row")
	listen   = flag.String("listen", "", "the address to serve on")
	database = flag.String("database", "", "the address of PostgreSQL")
	next     = flag.String("next", "", "the address of another clerk, in place of a database")
)

// lingering is how long a clerk needs to stop.
const lingering = time.Second

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "clerk:", err)
		os.Exit(1)
	}
}

func run() error {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	defer stop()
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	if *next == "" {
		mux.Handle("POST /rows", withSession(insert))
		mux.Handle("GET /rows", withSession(list))
		mux.Handle("GET /ticks", withSession(tick))
	} else {
		mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: *next}))
	}
	failed := make(chan error, 1)
	go func() {
		failed <- (&http.Server{Addr: *listen, Handler: mux, ReadHeaderTimeout: time.Minute}).ListenAndServe()
	}()
	select {
	case err := <-failed:
		return err
	case <-stopped.Done():
	}
	<-time.After(lingering)
	return storeLastRow()
}

func storeLastRow() error {
	request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, "http://"+*listen+"/rows",
		strings.NewReader(*name+" stopped"))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("the last row: %s", response.Status)
	}
	return errors.Join(err, response.Body.Close())
}
