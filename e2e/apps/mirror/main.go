// Command mirror is a server for tests that answers with the X-Real-Ip of a request. It ends gRPC calls with a given
// status.
package main

import (
	"flag"
	"fmt"
	"log"
	"net/http"
	"time"
)

func main() {
	listen := flag.String("listen", "", "the address to listen on")
	http1 := flag.Bool("http1", true, "serve HTTP/1 besides cleartext HTTP/2")
	status := flag.String("grpc-status", "0", "the status of gRPC calls")
	httpStatus := flag.Int("status", http.StatusOK, "the status of other requests, except those for /healthz")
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
		if r.URL.Path != "/healthz" {
			w.WriteHeader(*httpStatus)
		}
		fmt.Fprintf(w, "client %s", r.Header.Get("X-Real-Ip"))
	})
	log.Fatal(server.ListenAndServe())
}
