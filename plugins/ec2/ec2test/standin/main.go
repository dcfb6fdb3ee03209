// Command standin serves package ec2test on a loopback port for tests of whole programs: standin DIRECTORY. It prints
// its URL, and ends with its standard input. It throttles, has small pages, lists new machines late, and ignores client
// tokens. Its machines have no CloudWatch agent.
package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"github.com/instarhq/instar/plugins/ec2/ec2test"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: standin DIRECTORY")
		os.Exit(2)
	}
	cloud := ec2test.New(os.Args[1])
	defer cloud.Close()
	usual := ec2test.Behavior{VisibleAfter: 300 * time.Millisecond, ThrottleEach: 7, PageSize: 5, IgnoreTokens: true}
	usual.NoAgent = true
	cloud.Behave(usual)
	mux := http.NewServeMux()
	mux.Handle("/", cloud)
	mux.HandleFunc("POST /control/stop", func(http.ResponseWriter, *http.Request) {
		cloud.Behave(ec2test.Behavior{Down: true})
	})
	mux.HandleFunc("POST /control/start", func(http.ResponseWriter, *http.Request) { cloud.Behave(usual) })
	mux.HandleFunc("POST /control/notice/{instance}", func(_ http.ResponseWriter, r *http.Request) {
		cloud.Change(r.PathValue("instance"), func(m *ec2test.Machine) { m.Noticed = time.Now() })
	})
	mux.HandleFunc("POST /control/count", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, len(cloud.Machines()))
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	fmt.Println(server.URL)
	_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the program, too
}
