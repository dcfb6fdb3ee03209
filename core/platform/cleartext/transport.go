// Package cleartext sends instard's own requests to servers without TLS, which may support only HTTP/2.
package cleartext

import (
	"errors"
	"net"
	"net/http"
)

// Transport sends a request in HTTP/1.1. If the server accepts the connection and gives no valid answer, Transport
// sends the request again in HTTP/2. So requests must have no body, and must be safe to repeat.
type Transport struct{ http1, http2 *http.Transport }

// NewTransport returns a Transport with the settings of base.
func NewTransport(base *http.Transport) *Transport {
	http2 := base.Clone()
	http2.Protocols = new(http.Protocols)
	http2.Protocols.SetUnencryptedHTTP2(true)
	return &Transport{http1: base, http2: http2}
}

// RoundTrip implements http.RoundTripper. If both protocols fail, it returns the error of HTTP/1.1.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.http1.RoundTrip(req)
	if err == nil || req.URL.Scheme != "http" || req.Context().Err() != nil || !MayNeedHTTP2(err) {
		return resp, err
	}
	if resp, second := t.http2.RoundTrip(req); second == nil {
		return resp, nil
	}
	return nil, err
}

// CloseIdleConnections closes the connections that no request uses.
func (t *Transport) CloseIdleConnections() {
	t.http1.CloseIdleConnections()
	t.http2.CloseIdleConnections()
}

// MayNeedHTTP2 reports whether a request of HTTP/1.1 may have failed because the server supports only HTTP/2. Some such
// servers answer with a frame, and others close the connection.
func MayNeedHTTP2(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return false
	}
	var network net.Error
	return !errors.As(err, &network) || !network.Timeout()
}
