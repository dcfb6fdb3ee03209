package patroni

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/lib/pq"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/machine"
)

// timeout is how long a client waits for an answer.
const timeout = 5 * time.Second

// URL returns the address at which the role app reaches the database through a machine.
func (s *Site) URL(m *machine.Machine) *url.URL {
	port := "5432"
	if s.Cluster == nil {
		port = barePort
	}
	return &url.URL{
		Scheme: "postgres", User: url.UserPassword("app", s.Password), Host: net.JoinHostPort(s.Lab.Address(m.Host), port),
		Path: "app", RawQuery: "sslmode=disable",
	}
}

// dialer connects from the network of the clients.
type dialer struct {
	lab      *lab.Lab
	patience time.Duration
}

func (d dialer) Dial(network, address string) (net.Conn, error) {
	return d.DialTimeout(network, address, timeout)
}

func (d dialer) DialTimeout(network, address string, limit time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	conn, err := d.lab.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return limitedConn{conn, d.patience}, nil
}

// limitedConn limits the wait for each answer. A context would cancel the statement instead, and PostgreSQL then
// confirms a commit that no standby has.
type limitedConn struct {
	net.Conn
	patience time.Duration
}

func (c limitedConn) Write(data []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.patience)); err != nil {
		return 0, err
	}
	return c.Conn.Write(data)
}

func (s *Site) connect(address *url.URL, patience time.Duration) (*sql.DB, error) {
	connector, err := pq.NewConnector(address.String())
	if err != nil {
		return nil, err
	}

	connector.Dialer(dialer{s.Lab, patience})
	return sql.OpenDB(connector), nil
}

// Query runs a statement as the role app, and returns its one value, if it has any.
func (s *Site) Query(ctx context.Context, statement string) (string, error) {
	return s.QueryAt(ctx, s.URL(s.powered()), statement)
}

// QueryAsSuperuser is Query with the key.
func (s *Site) QueryAsSuperuser(ctx context.Context, statement string) (string, error) {
	key := s.Secret("key.pem")
	if err := os.Chmod(key, 0o600); err != nil {
		return "", err
	}
	address := s.URL(s.powered())
	address.User, address.RawQuery = url.User("postgres"), "sslmode=require&sslcert="+key+"&sslkey="+key
	return s.QueryAt(ctx, address, statement)
}

// QueryAt is Query with another machine or account.
func (s *Site) QueryAt(ctx context.Context, address *url.URL, statement string) (string, error) {
	db, err := s.connect(address, timeout)
	if err != nil {
		return "", err
	}
	defer func() { _ = db.Close() }() // the answer has arrived

	var value sql.NullString
	err = db.QueryRowContext(ctx, statement).Scan(&value)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return value.String, err
}

// Hang begins a statement through a machine that only the loss of the primary ends. The channel gets an error unless
// the connection ends before TCP itself would notice that loss, after two minutes.
func (s *Site) Hang(ctx context.Context, m *machine.Machine) (<-chan error, error) {
	const patience = 90 * time.Second
	db, err := s.connect(s.URL(m), patience)
	if err != nil {
		return nil, err
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		_, err := conn.ExecContext(ctx, "select pg_sleep(3600)")
		if errors.Is(err, os.ErrDeadlineExceeded) {
			ended <- fmt.Errorf("a client of %s still waits for its answer: %w", m.Name, err)
		}
		_ = errors.Join(conn.Close(), db.Close()) // it is broken
	}()
	return ended, nil
}

// Roles names the members, such as pg-1.
type Roles struct {
	Primary string
	Standby string // it confirms each commit
	Other   string
}

const standbysQuery = `select string_agg(application_name, ' ' order by sync_state desc) from pg_stat_replication
	where state = 'streaming'`

// AwaitRoles waits until the primary streams to both other members, and Patroni would promote one of them.
func (s *Site) AwaitRoles(ctx context.Context) (roles Roles, err error) {
	err = await(ctx, "a primary with two standbys", func() error {
		text, err := s.QueryAsSuperuser(ctx, standbysQuery)
		if err != nil {
			return err
		}

		standbys := strings.Fields(text)
		rest := slices.DeleteFunc([]string{"pg-1", "pg-2", "pg-3"}, func(name string) bool {
			return slices.Contains(standbys, name)
		})
		if len(standbys) != 2 || len(rest) != 1 {
			return fmt.Errorf("it has %q", standbys)
		}

		roles = Roles{Primary: rest[0], Standby: standbys[0], Other: standbys[1]}
		return s.askPatroni(ctx, roles.Standby, "/synchronous")
	})
	return roles, err
}

// askPatroni sends a request to a member, with more arguments of curl. It fails unless the status means success.
func (s *Site) askPatroni(ctx context.Context, member, path string, more ...string) error {
	m, err := s.MachineOf(ctx, member)
	if err != nil {
		return err
	}
	address, err := s.patroniAddress(ctx, member)
	if err != nil {
		return err
	}

	key := s.Secret("key.pem")
	curl := m.Wrap("curl", "-sS", "--fail-with-body", "--max-time", "30", "--cacert", key, "--cert", key,
		"--noproxy", "*", "--connect-to", "::"+address, "https://"+member+path)
	_, err = machine.Execute(ctx, append(curl, more...)...)
	return err
}

// patroniAddress returns the address of a member's API on its own machine.
func (s *Site) patroniAddress(ctx context.Context, member string) (string, error) {
	if s.Cluster == nil {
		return "127.0.0.1:8008", nil
	}

	page, err := s.Contact().API.Instances(ctx, client.List{Service: member})
	if err != nil {
		return "", err
	}
	for _, view := range page.Items {
		if view.Status != nil && view.Status.Healthy {
			return view.Status.Addresses["api"], nil
		}
	}
	return "", fmt.Errorf("%s has no healthy instance", member)
}

// Switchover lets Patroni hand over to its synchronous standby.
func (s *Site) Switchover(ctx context.Context, roles Roles) error {
	return s.askPatroni(ctx, roles.Primary, "/switchover",
		"-d", fmt.Sprintf(`{"leader": %q, "candidate": %q}`, roles.Primary, roles.Standby))
}

// MachineOf returns the machine that has the data of a member.
func (s *Site) MachineOf(ctx context.Context, member string) (*machine.Machine, error) {
	name := "n" + member[len(member)-1:]
	if s.Cluster != nil {
		view, err := s.Contact().API.Volume(ctx, member, "data")
		if err != nil {
			return nil, err
		}
		name = view.Volume.Node
	}

	i := slices.IndexFunc(s.Machines, func(m *machine.Machine) bool { return m.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("%s is on no machine", member)
	}
	return s.Machines[i], nil
}
