// Command witness is the program of the random operator's services: witness ADDRESS. It answers each request with what
// it is, and with the numbers in data/numbers, to which a POST adds its body. With the address "call", it only calls
// the service in CALLS; with "repair", it only holds the data for a second.
//
// It reports a second writer and the secret of another team in the directory NOTES, which no restore erases, and which
// all nodes share.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const numbers = "data/numbers"

var service, instance, secret = os.Getenv("INSTAR_SERVICE"), os.Getenv("INSTAR_INSTANCE"), os.Getenv("SECRET")

// isDrill: it runs in a sandbox, which does not share NOTES.
var isDrill = os.Getenv("INSTAR_DRILL") != ""

func main() {
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(address string) error {
	syscall.Umask(0) // each service has another user
	if team, _, _ := strings.Cut(secret, "-"); !strings.HasPrefix(service, team) {
		return note("violations", "teams: "+service+" has the secret "+secret)
	}
	if address == "call" {
		_, err := call(context.Background())
		return err
	}
	if err := note("births", instance); err != nil {
		return err
	}
	if os.Getenv("MODE") == "crash" || strings.HasSuffix(secret, "-wrong") {
		return errors.New("cannot start, as declared")
	}
	if os.Getenv("ONCE") != "" && !isDrill {
		lock, err := syscall.Open(filepath.Join(os.Getenv("NOTES"), service), syscall.O_RDONLY|syscall.O_CREAT, 0o666)
		if err != nil {
			return err
		}
		if syscall.Flock(lock, syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			return note("violations", "writers: "+instance+" has started beside another instance")
		}
		if err := createData(); err != nil {
			return err
		}
	}
	if os.Getenv("MODE") == "late" || address == "repair" {
		time.Sleep(time.Second) //nolint:forbidigo // slow, as declared
	}
	if address == "repair" {
		return nil
	}
	process := fmt.Sprint(instance, " ", service, " ", os.Getenv("INSTAR_REVISION"), " ", os.Getpid())
	if err := note("processes", process); err != nil {
		return err
	}
	server := http.Server{Addr: address, ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(answer)}
	return server.ListenAndServe()
}

// createData fills a new volume. BALLAST is the size of a file that makes it slow to copy.
func createData() error {
	if _, err := os.Stat(numbers); err == nil {
		return nil
	}

	size, _ := strconv.Atoi(os.Getenv("BALLAST")) // it may not be set
	ballast := make([]byte, size)
	_, _ = rand.Read(ballast) // it never fails
	if err := os.WriteFile("data/ballast", ballast, 0o666); err != nil {
		return err
	}
	return os.WriteFile(numbers, nil, 0o666)
}

func answer(w http.ResponseWriter, r *http.Request) {
	a := struct {
		Service, Instance, Version, Secret, Numbers, Callee string
		Process, Revision                                   int
	}{Service: service, Instance: instance, Version: os.Getenv("VERSION"), Secret: secret, Process: os.Getpid()}
	a.Revision, _ = strconv.Atoi(os.Getenv("INSTAR_REVISION")) // the customer notices
	number, err := io.ReadAll(r.Body)
	switch {
	case r.URL.Path == "/health" && os.Getenv("MODE") == "sick":
		err = errors.New("unhealthy, as declared")
	case r.URL.Path == "/call" && os.Getenv("CALLS") != "":
		a.Callee, _ = call(r.Context()) // it may be down
	case err == nil && len(number) > 0:
		err = appendLine(numbers, string(number))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	data, _ := os.ReadFile(numbers) // not every service has it
	a.Numbers = string(data)
	_ = json.NewEncoder(w).Encode(a) // the customer notices
}

// call returns the name of the service that answers at CALLS, or "unreachable".
func call(ctx context.Context) (string, error) {
	callee := struct{ Service string }{"unreachable"}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", os.Getenv("CALLS"))
	if err != nil {
		return callee.Service, err
	}
	_ = conn.SetDeadline(time.Now().Add(time.Second)) // reading reports the errors
	_, _ = fmt.Fprint(conn, "GET / HTTP/1.0\r\nHost: db\r\n\r\n")
	text, err := io.ReadAll(conn)
	_, body, _ := strings.Cut(string(text), "\r\n\r\n")
	err = errors.Join(err, json.Unmarshal([]byte(body), &callee), conn.Close())
	return callee.Service, err
}

func note(file, line string) error {
	if isDrill {
		return nil
	}
	return appendLine(filepath.Join(os.Getenv("NOTES"), file), line)
}

func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666) //nolint:gosec // users share it
	if err != nil {
		return err
	}
	_, err = file.WriteString(line + "\n")
	return errors.Join(err, file.Sync(), file.Close())
}
