package daemon

import (
	"crypto/tls"
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity/sso"
	"github.com/instarhq/instar/core/server/accessapi"
	"github.com/instarhq/instar/core/server/console"
	"github.com/instarhq/instar/core/server/listener"
)

// Console configures the access of people with browsers.
type Console struct {
	SSO              *sso.Config // nil: users sign in with tokens only
	Certificate, Key string      // files for the API address; empty: it has only the certificate of the node

	provider  accessapi.IdentityProvider
	configFor func(*tls.ClientHelloInfo) (*tls.Config, error)
}

// completeConsole reads the files of the console's configuration.
func (c *Config) completeConsole() (err error) {
	if c.Console.SSO != nil {
		c.Console.provider, err = sso.New(*c.Console.SSO)
		if err != nil {
			return err
		}
	}
	switch {
	case c.Console.Certificate == "" && c.Console.Key == "":
		return nil
	case c.Console.Certificate == "" || c.Console.Key == "":
		return core.Errorf(core.CodeInvalid, "api: certificate and key need each other")
	case c.Membership == nil:
		return core.Errorf(core.CodeInvalid, "api: a node without a cluster does not use TLS").
			WithHint("add a cluster block, which one node may have as well, and run instar cluster init")
	}
	certificate, err := listener.LoadBrowserCertificate(c.Console.Certificate, c.Console.Key, c.Logger.Named("http"))
	if err != nil {
		return err
	}
	c.Console.configFor = certificate.ConfigFor
	return nil
}

// withConsole serves the files of the console beside the API. They contain no data, so they need no token.
func withConsole(handler http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Buffering", "no") // nginx would hold back the lines of streams
		handler.ServeHTTP(w, r)
	})
	mux.Handle("GET /console/", console.Handler())
	mux.HandleFunc("GET /console", redirectToConsole)
	mux.HandleFunc("GET /{$}", redirectToConsole)
	return mux
}

// redirectToConsole sends a relative address, because a reverse proxy may serve the node below a path. http.Redirect
// would make it absolute.
func redirectToConsole(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "console/")
	w.WriteHeader(http.StatusFound)
}
