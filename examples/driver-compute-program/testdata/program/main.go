// Command program is the program of the instances in the test of the driver. `serve ADDRESS` answers requests with
// the id of the instance. The other modes are those that verify.json gives to the conformance suite.
package main

import (
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	args := append(os.Args[1:], "", "")
	switch args[0] {
	case "serve":
		fail(serve(args[1]))
	case "shell":
		fail(syscall.Exec("/bin/sh", []string{"sh", "-c", os.Getenv("CONFORMANCE")}, os.Environ()))
	case "talk":
		fmt.Print("out 1\nout 2\nout 3\nout 4\nout 5\n")
		fmt.Fprintln(os.Stderr, "err 1")
	case "stubborn":
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("stubborn")
	case "show":
		fmt.Println(os.Getenv("CONFORMANCE"))
		show("conformance/data.txt")
	case "show-hosts":
		show("/etc/hosts")
	default:
		fmt.Fprintln(os.Stderr, "there is nothing to do")
		os.Exit(3)
	}
	<-time.After(time.Hour)
}

func serve(address string) error {
	server := &http.Server{
		Addr: address, ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintln(w, "hello from", os.Getenv("INSTAR_INSTANCE")) // fails only if the client has disconnected
		}),
	}
	return server.ListenAndServe()
}

// show prints a file, if it exists.
func show(path string) {
	data, _ := os.ReadFile(path)
	fmt.Print(string(data))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
