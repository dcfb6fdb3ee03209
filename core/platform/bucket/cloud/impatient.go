package cloud

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/instarhq/instar/sdk/kit/silence"
)

// impatient adds the timeout for silent connections to a transport. The SDKs would wait forever.
func impatient(transport *http.Transport, patience time.Duration) {
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return silence.Conn(conn, patience), nil
	}
}
