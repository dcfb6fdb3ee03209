package patroni

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/instarhq/instar/e2e/lib/seaweed"
)

// storeHost is the host of the clients, which no test switches off.
const storeHost = 254

// Archiving has the commands of the guide that start the archive.
const Archiving = `instar secret set pg-archive -later <~/secrets/archive.conf
instar apply . -yes
`

// Store is SeaweedFS as the place of archives. It outlives a site. Call Close at the end.
type Store struct {
	Refuses atomic.Bool  // it denies all requests
	Pause   sync.RWMutex // while it is locked, the store accepts requests and does not answer

	server *seaweed.Server
	fronts []*httptest.Server
}

// StartStore starts a store with its data in dir.
func StartStore(ctx context.Context, dir string) (*Store, error) {
	server, err := seaweed.Start(ctx, dir)
	if err != nil {
		return nil, err
	}
	if err := server.CreateBucket(ctx, "archive"); err != nil {
		server.Close()
		return nil, err
	}
	return &Store{server: server}, nil
}

// Serve offers the store in the network of a site, with the TLS that pgBackRest needs, and writes archive.conf.
func (st *Store) Serve(ctx context.Context, s *Site) error {
	target, err := url.Parse(st.server.Endpoint)
	if err != nil {
		return err
	}
	listener, err := s.Lab.Listen(ctx, storeHost, "tcp", s.Lab.Address(storeHost)+":443")
	if err != nil {
		return err
	}

	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		st.Pause.RLock()
		defer st.Pause.RUnlock()

		if st.Refuses.Load() {
			http.Error(w, "the account is suspended", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	err = front.Listener.Close()
	front.Listener = listener
	front.StartTLS()
	st.fronts = append(st.fronts, front)

	return errors.Join(err, s.WriteSecret("archive.conf", "repo1-s3-endpoint="+s.Lab.Address(storeHost)+`
repo1-type=s3
repo1-s3-bucket=archive
repo1-s3-region=us-east-1
repo1-s3-uri-style=path
repo1-s3-key=tester
repo1-s3-key-secret=not-a-secret
repo1-storage-verify-tls=n
repo1-path=/postgres
repo1-cipher-pass=it's "odd" = ${x} #ü
`))
}

// Close ends the store.
func (st *Store) Close() {
	st.server.Close()
	for _, front := range st.fronts {
		front.CloseClientConnections()
		front.Close()
	}
}
