// Command shop greets customers in the language of their browser.
//
// It is built with a version of golang.org/x/text that has a known vulnerability in just that: go.mod requires the old
// one, and patched.mod a later one.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/text/language"
)

var greetings = []string{"Welcome to the shop", "Willkommen im Laden", "Bienvenue au magasin"}

var languages = language.NewMatcher([]language.Tag{language.English, language.German, language.French})

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: shop ADDRESS")
	}
	if err := serve(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

// serve answers until a signal arrives, and then finishes the running requests.
func serve(address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server := &http.Server{Addr: address, Handler: http.HandlerFunc(greet), ReadHeaderTimeout: 10 * time.Second}
	done := make(chan error, 1)
	go func() {
		<-ctx.Done()
		drain, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		done <- server.Shutdown(drain)
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return <-done
}

func greet(w http.ResponseWriter, r *http.Request) {
	tags, _, err := language.ParseAcceptLanguage(r.Header.Get("Accept-Language"))
	if err != nil {
		http.Error(w, "Accept-Language is not valid", http.StatusBadRequest)
		return
	}
	_, best, _ := languages.Match(tags...)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Shop-Revision", os.Getenv("INSTAR_REVISION"))
	fmt.Fprintln(w, greetings[best])
}
