package outbound

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/instarhq/instar/sdk/kit/setting"
)

// Errors of drivers and of restic arrive as text. These programs are written in Go, so its wording is what they share.
var (
	failedRequest = regexp.MustCompile(`"https?://[^"]*": (.*)`)
	// If a proxy refuses a tunnel, Go reports only the text of its status, such as "Forbidden". Go's own errors begin in
	// lower case.
	proxyFailure = regexp.MustCompile(`^(proxyconnect |socks connect |[A-Z][a-z])`)
	noWayOut     = regexp.MustCompile(`^dial tcp(: lookup |.*network is unreachable)`)
	noAnswer     = regexp.MustCompile(`^(no answer within|context deadline exceeded|net/http: (TLS handshake )?timeout)`)
	failedDial   = regexp.MustCompile(`^dial tcp (\S+): `)
	hasAdvice    = regexp.MustCompile(`outbound (block|\{)|for this command`)
)

type remedies struct{ trust, checkProxy, addProxy string }

var (
	// hasSettings is set in a process that has read the configuration of a node. Others, such as the client, have only
	// their environment.
	hasSettings atomic.Bool

	ofNode = remedies{
		trust:      setting.Hint(`outbound { ca = file("/PATH/OF/CA.pem") }`),
		checkProxy: "check proxy and no_proxy in the node's outbound block, or HTTPS_PROXY of instard",
		addProxy:   "if the node needs a proxy, " + setting.InBlock("outbound", "proxy", "http://HOST:PORT"),
	}
	ofCommand = remedies{
		trust:      "set SSL_CERT_FILE=/PATH/OF/CA.pem for this command",
		checkProxy: "check HTTPS_PROXY and NO_PROXY for this command",
		addProxy:   "if this machine needs a proxy, set HTTPS_PROXY=http://HOST:PORT for this command",
	}
)

// Advice returns an ending for the message of a failed HTTP request, with the setting that may mend it. It is empty if
// none would, or if the message names the setting already.
func Advice(message string) string {
	request := failedRequest.FindStringSubmatch(message)
	if request == nil || hasAdvice.MatchString(message) {
		return ""
	}

	remedy := ofCommand
	if hasSettings.Load() {
		remedy = ofNode
	}

	switch cause := request[1]; {
	case strings.Contains(cause, "certificate signed by unknown authority"):
		return "; if that is your company's CA, " + remedy.trust
	case Proxy() != "" && proxyFailure.MatchString(cause):
		return "; the proxy did not pass the request: " + remedy.checkProxy
	case Proxy() != "" && noAnswer.MatchString(cause):
		return "; the proxy or the server behind it does not answer: " + remedy.checkProxy
	case Proxy() == "" && needsWayOut(cause):
		return "; " + remedy.addProxy
	}
	return ""
}

// needsWayOut reports whether a connection has failed as it does on a machine without the internet.
func needsWayOut(cause string) bool {
	if noWayOut.MatchString(cause) {
		return true
	}

	dial := failedDial.FindStringSubmatch(cause)
	if dial == nil {
		return false
	}
	server, err := netip.ParseAddrPort(dial[1])
	return err == nil && server.Addr().IsGlobalUnicast() && !server.Addr().IsPrivate()
}

// Explain adds Advice to the error of an HTTP client.
func Explain(err error) error { return fmt.Errorf("%w%s", err, Advice(err.Error())) }
