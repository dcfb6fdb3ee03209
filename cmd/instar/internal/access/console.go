package access

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) consoleCommand() *cli.Command {
	return &cli.Command{
		Name: "console", Usage: "open the web console with your access to the cluster",
		Description: "Example:\n  instar console\n\n" +
			"The command prints an address for your browser, and serves it until you press Ctrl-C. Do not share the " +
			"address: it has a\n" +
			"password. On another machine, forward the port: ssh -t -L 4750:127.0.0.1:4750 HOST instar console -port 4750",
		Flags:  []cli.Flag{&cli.UintFlag{Name: "port", Usage: "listen on `PORT` of 127.0.0.1", DefaultText: "a free one"}},
		Action: connect.NoArgument(u.console),
	}
}

func (u commands) console(c *cli.Context, api *client.Client) error {
	who, err := api.Whoami(c.Context)
	if err != nil {
		return err
	}
	listener, err := listenLocally(c.Uint("port"))
	if err != nil {
		return err
	}
	password := rand.Text()
	// The command starts no browser, because other users of the machine could read the password in its command line.
	address := fmt.Sprintf("http://%s/console/#token=%s", listener.Addr(), password)
	if err := u.Show(c, map[string]string{"url": address}, func() error {
		u.Say("%s\n", address)
		return nil
	}); err != nil {
		return errors.Join(err, listener.Close())
	}
	u.SayErr("Open this address in a browser. You are %s (%s) there. Ctrl-C closes the console.\n",
		who.Principal, who.Role)
	return serveUntilDone(c.Context, listener, requirePassword(password, api.Proxy()))
}

// requirePassword protects the API from other users of the machine, and from other web pages.
func requirePassword(password string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isPage := r.Method == http.MethodGet && r.URL.RawPath == "" &&
			(r.URL.Path == "/" || strings.HasPrefix(path.Clean(r.URL.Path)+"/", "/console/"))
		if isPage || subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+password)) == 1 {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"status":401,"code":"denied","detail":"the password is missing or wrong","hint":"open the `+
			`address that instar console has printed"}`)
	})
}

// listenLocally listens for a browser on this machine.
func listenLocally(port uint) (net.Listener, error) {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil, fmt.Errorf("%w; choose another port with -port", err)
	}
	return listener, nil
}

// serveUntilDone answers requests until ctx ends.
func serveUntilDone(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return ctx },
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if err := server.Shutdown(grace); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return server.Close() // browsers open connections in advance
}
