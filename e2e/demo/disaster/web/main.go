// Command web is the web service of the shop in `make demo-disaster`.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

func main() {
	var db database
	handle("POST /order", func(r *http.Request) (string, error) { return order(r, &db) })
	handle("GET /orders", func(r *http.Request) (string, error) {
		return db.query(r.Context(), "select number from orders")
	})
	handle("GET /uploads", func(*http.Request) (string, error) { return readAll("/uploads/*.upload") })
	handle("GET /invoices", func(*http.Request) (string, error) { return readAll("/uploads/invoices") })
	handle("GET /release", func(*http.Request) (string, error) { return os.Getenv("RELEASE"), nil })

	log.Fatal(http.ListenAndServe(":8000", nil))
}

func handle(pattern string, answer func(*http.Request) (string, error)) {
	http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		text, err := answer(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, text)
	})
}

// order confirms an order when its upload is written and its row is committed.
func order(r *http.Request, db *database) (string, error) {
	number, err := strconv.Atoi(r.URL.RawQuery)
	if err != nil {
		return "", err
	}
	upload, err := io.ReadAll(r.Body)
	if err != nil {
		return "", err
	}

	if err := os.WriteFile(fmt.Sprintf("/uploads/%d.upload", number), upload, 0o644); err != nil {
		return "", err
	}
	_, err = db.query(r.Context(), fmt.Sprintf("insert into orders values (%d)", number))
	return fmt.Sprint("confirmed ", number), err
}

// readAll returns the contents of the files that match a pattern.
func readAll(pattern string) (string, error) {
	var all strings.Builder
	paths, _ := filepath.Glob(pattern) // the patterns are valid
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		all.Write(content)
	}
	return all.String(), nil
}
