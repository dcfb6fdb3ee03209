package access

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"runtime"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/oauth2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/sso"
)

const (
	// signInPort is fixed, because many identity providers compare the port of a redirect URI.
	signInPort = 4751
	// signInTimeout is the time that a user has at the identity provider.
	signInTimeout = 10 * time.Minute
)

// signIn sends the user to the identity provider of a cluster, and returns the new API token.
func (u commands) signIn(c *cli.Context, options client.Options) (string, error) {
	if c.IsSet("token-file") || c.IsSet("cert") || c.IsSet("key") {
		return "", ui.Usage("-sso cannot be used with -token-file, -cert or -key")
	}
	api, err := client.Open(options)
	if err != nil {
		return "", err
	}
	defer api.Close()
	provider, err := api.SingleSignOn(c.Context)
	if err != nil {
		return "", err
	}
	if !provider.Enabled {
		return "", ui.Failed("the cluster has no identity provider").
			WithHint("use a token; or %s", sso.SetupHint)
	}
	page, err := url.Parse(provider.AuthorizationURL)
	if err != nil || page.Scheme != "https" && page.Scheme != "http" {
		return "", fmt.Errorf("%q is not a valid address of a sign-in page", provider.AuthorizationURL)
	}
	listener, err := listenLocally(c.Uint("port"))
	if err != nil {
		return "", err
	}
	state := rand.Text()
	code := client.SignInCode{
		Verifier: oauth2.GenerateVerifier(), Nonce: rand.Text(),
		RedirectURI: fmt.Sprintf("http://localhost:%d/callback", listener.Addr().(*net.TCPAddr).Port),
	}
	page.RawQuery += "&" + url.Values{
		"redirect_uri": {code.RedirectURI}, "state": {state}, "nonce": {code.Nonce},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(code.Verifier)}, "code_challenge_method": {"S256"},
	}.Encode()
	u.SayErr("Sign in with a browser on this machine:\n  %s\n", page)
	if u.CanPrompt {
		go openBrowser(page.String())
	}
	code.Code, err = awaitCode(c.Context, listener, state)
	if err != nil {
		return "", err
	}
	signedIn, err := api.SignIn(c.Context, code)
	return signedIn.Secret, err
}

func openBrowser(address string) {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	_ = exec.Command(program, address).Run() // the user has the address in any case
}

// awaitCode waits until the identity provider sends the browser back.
func awaitCode(ctx context.Context, listener net.Listener, state string) (string, error) {
	ctx, done := context.WithTimeout(ctx, signInTimeout)
	defer done()
	answers := make(chan url.Values, 1)
	err := serveUntilDone(ctx, listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != state {
			http.Error(w,
				"This page belongs to another sign-in. Open the address that instar login has printed.", http.StatusBadRequest)
			return
		}
		fmt.Fprintln(w, "You can close this page. The terminal shows the result.")
		select {
		case answers <- r.URL.Query():
			done()
		default: // the page was loaded twice
		}
	}))
	if err != nil {
		return "", err
	}
	if len(answers) == 0 {
		return "", fmt.Errorf("the browser did not come back from the identity provider: %w", ctx.Err())
	}
	answer := <-answers
	if answer.Get("code") == "" {
		return "", ui.Denied("the identity provider refused the sign-in: %q %q",
			answer.Get("error"), answer.Get("error_description"))
	}
	return answer.Get("code"), nil
}
