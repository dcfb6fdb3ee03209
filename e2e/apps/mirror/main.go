// Command mirror is a server for tests that answers with the X-Real-Ip of a request. It ends gRPC calls with a given
// status.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

func main() {
	listen := flag.String("listen", "", "the address to listen on")
	http1 := flag.Bool("http1", true, "serve HTTP/1 besides cleartext HTTP/2")
	status := flag.String("grpc-status", "0", "the status of gRPC calls")
	httpStatus := flag.Int("status", http.StatusOK, "the status of other requests, except those for /healthz; "+
		"0: they hang, -1: their connections are reset")
	outage := flag.String("outage", "", "a file; while it exists, those requests fail, as if a database was away")
	flag.Parse()
	server := &http.Server{Addr: *listen, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetHTTP1(*http1)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") == "application/grpc" {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Grpc-Status", *status)
			return
		}
		_, err := os.Stat(*outage)
		switch {
		case r.URL.Path == "/healthz":
		case err == nil:
			w.WriteHeader(http.StatusInternalServerError)
		case *httpStatus == 0:
			<-r.Context().Done()
			panic(http.ErrAbortHandler)
		case *httpStatus < 0:
			reset(w)
			return
		default:
			w.WriteHeader(*httpStatus)
		}
		fmt.Fprintf(w, "client %s", r.Header.Get("X-Real-Ip"))
	})
	log.Fatal(server.ListenAndServe())
}

func reset(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		log.Fatal(err)
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // otherwise it ends in order, which the test tells apart
	_ = conn.Close()
}
