package postgres

import (
	"net/url"
	"regexp"
	"time"

	"github.com/lib/pq"

	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
)

// listener finds the addresses of etcd, Patroni and containers in the output of ss.
var listener = regexp.MustCompile(`([\d.]+:\d+) .*"(?:etcd|openssl|patroni|docker-proxy)"`)

// deployWhileAskingPorts asks each port without the key as soon as it is open, and again at the end.
func (s *site) deployWhileAskingPorts() {
	s.shell("umask 077; sh modules/postgres/new-key.sh >~/secrets/other.pem")
	deployed := make(chan error, 1)
	go func() { deployed <- s.Deploy(s.Context()) }()

	early := map[string]bool{}
	for tick := time.Tick(2 * time.Second); len(deployed) == 0; <-tick {
		s.askPorts(early)
	}
	s.must(<-deployed)

	late := map[string]bool{}
	s.askPorts(late)
	if want := 4 * patroni.Size; len(early) < want || len(late) != want {
		s.Errorf("want %d ports that answer with the key; at the start: %v; now: %v", want, early, late)
	}

	for _, settings := range []string{"sslmode=disable", "sslmode=require"} {
		s.wantRefused(url.User("app"), settings)
		s.wantRefused(url.UserPassword("postgres", s.Password), settings)
		s.wantRefused(url.User("postgres"), settings+"&replication=true")
	}
}

// askPorts asks the ports that are not in serving, and adds those that answer with the key.
func (s *site) askPorts(serving map[string]bool) {
	for _, m := range s.Machines[:patroni.Size] {
		sockets, err := machine.Execute(s.Context(), m.Wrap("ss", "-Hltnp")...)
		s.must(err)

		for _, match := range listener.FindAllStringSubmatch(sockets, -1) {
			port, target := m.Name+":"+match[1], "://"+match[1]+"/version"
			if serving[port] {
				continue
			}

			if s.isAnswered(m, "https"+target, "--cert", s.Secret("key.pem")) {
				serving[port] = true
			}
			for _, request := range [][]string{
				{"http" + target}, {"https" + target}, {"https" + target, "--cert", s.Secret("other.pem")},
			} {
				if s.isAnswered(m, request...) {
					s.Errorf("%s answers curl %q", port, request)
				}
			}
		}
	}
}

// isAnswered reports whether curl gets an answer of HTTP, with any status.
func (s *site) isAnswered(m *machine.Machine, request ...string) bool {
	curl := m.Wrap("curl", "--insecure", "--http1.1", "--noproxy", "*", "--max-time", "3")
	_, err := machine.Execute(s.Context(), append(curl, request...)...)
	return err == nil
}

// wantRefused wants PostgreSQL's own error for a login.
func (s *site) wantRefused(user *url.Userinfo, settings string) {
	s.Helper()
	address := s.URL(s.Machines[0])
	address.User, address.RawQuery = user, settings

	_, err := s.QueryAt(s.Context(), address, "select 1")
	if pq.As(err, "28000", "28P01") == nil {
		s.Errorf("%s with %s: want a refused login, got %v", user, settings, err)
	}
}
