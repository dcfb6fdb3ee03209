// Command sibling is a container that calls others on request, for the tests of the network of a project.
//
//	sibling serve TEXT ADDRESS…   answers HTTP and UDP with the text
//	sibling get URL               fails unless the URL answers
//
// A server also has the paths /tcp/HOST:PORT, /udp/HOST:PORT and /dns/NAME, which add what they get to the text, and
// /time/HOST:PORT, which returns the milliseconds of 500 calls.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"
)

// patience limits a call.
const patience = 10 * time.Second

// timedCalls is the number of calls of /time.
const timedCalls = 500

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	err := errors.New("usage: sibling serve TEXT ADDRESS… | get URL")
	if len(os.Args) > 3 {
		err = serve(ctx, os.Args[2], os.Args[3:])
	} else if len(os.Args) == 3 {
		_, err = get(ctx, os.Args[2], false)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve(ctx context.Context, text string, addresses []string) error {
	server := &http.Server{Handler: handler(text), ReadHeaderTimeout: time.Minute}
	for _, address := range addresses {
		tcp, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		udp, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address)
		if err != nil {
			return err
		}

		go func() { _ = server.Serve(tcp) }() // until Shutdown
		go func() {
			for {
				if _, from, err := udp.ReadFrom(make([]byte, 1)); err == nil {
					_, _ = udp.WriteTo([]byte(text), from) // the caller notices
				}
			}
		}()
	}

	<-ctx.Done()
	return server.Shutdown(context.WithoutCancel(ctx))
}

func handler(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var got string
		var err error
		switch kind, to, _ := strings.Cut(r.URL.Path[1:], "/"); kind {
		case "tcp":
			got, err = get(r.Context(), "http://"+to, false)
		case "udp":
			got, err = askUDP(r.Context(), to)
		case "dns":
			var addresses []string
			addresses, err = net.DefaultResolver.LookupHost(r.Context(), to)
			got = strings.Join(addresses, " ")
		case "time":
			got, err = timeCalls(r.Context(), "http://"+to, r.URL.Query().Has("keep"))
		}

		if err != nil {
			got = "failed: " + err.Error()
		}
		fmt.Fprint(w, strings.TrimSpace(text+" "+got))
	}
}

func get(ctx context.Context, url string, keepsConnection bool) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	request.Close = !keepsConnection

	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return string(body), errors.Join(err, response.Body.Close())
}

// sockets has one socket for each address, as a client of statsd has.
var sockets = struct {
	sync.Mutex
	to map[string]net.Conn
}{to: map[string]net.Conn{}}

func askUDP(ctx context.Context, address string) (_ string, err error) {
	sockets.Lock()
	defer sockets.Unlock()
	if sockets.to[address] == nil {
		sockets.to[address], err = new(net.Dialer).DialContext(ctx, "udp", address)
		if err != nil {
			return "", err
		}
	}

	conn, answer := sockets.to[address], make([]byte, 100)
	if _, err := conn.Write([]byte("?")); err != nil {
		return "", err
	}
	if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	n, err := conn.Read(answer)
	return string(answer[:n]), err
}

func timeCalls(ctx context.Context, url string, keepsConnection bool) (string, error) {
	var took strings.Builder
	for range timedCalls {
		began := time.Now()
		if _, err := get(ctx, url, keepsConnection); err != nil {
			return "", err
		}
		fmt.Fprintln(&took, time.Since(began).Seconds()*1000)
	}
	return took.String(), nil
}
