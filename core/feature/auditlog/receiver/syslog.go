package receiver

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/silence"
)

const (
	syslogPort = "6514"
	priority   = 13*8 + 5 // facility "log audit", severity "notice"
	// element is the name of the structured data. RFC 5612 reserves the number 32473 for those who have no own one.
	element = "instar@32473"
)

// syslog sends messages of RFC 5424 over TLS (RFC 5425). The protocol has no confirmations. So Send uses one connection
// per delivery and closes its half at the end. The server closes the other half after it has read everything, and Send
// waits for that.
type syslog struct {
	address     string
	host        string
	maxMessage  int // bytes
	credentials Credentials
	sessions    tls.ClientSessionCache
}

func newSyslog(target *url.URL, c Credentials) *syslog {
	longest, _ := maxMessage(target) // Check has returned the error
	return &syslog{
		address: net.JoinHostPort(target.Hostname(), cmp.Or(target.Port(), syslogPort)), host: target.Hostname(),
		maxMessage: longest, credentials: c,
		sessions: tls.NewLRUClientSessionCache(1),
	}
}

// Send implements Receiver.
func (s *syslog) Send(ctx context.Context, d *Delivery) error {
	if err := s.send(ctx, d); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if _, own := core.AsError(err); own {
			return err
		}
		return s.explain(unreachable("syslog://"+s.address, err))
	}
	return nil
}

// explain adds a hint if the server has closed the connection immediately. Usually it then requires a client
// certificate.
func (s *syslog) explain(err error) error {
	own, ok := core.AsError(err)
	if ok && errors.Is(err, syscall.ECONNRESET) && !slices.Contains(s.credentials.Names(), fileCert) {
		return own.WithHint(
			"the server closed the connection; if it wants a client certificate, put %s and %s into %s on every voter",
			fileCert, fileKey, s.credentials.Dir)
	}
	return err
}

func (s *syslog) send(ctx context.Context, d *Delivery) error {
	config, err := s.credentials.tls(s.host)
	if err != nil {
		return err
	}
	config.ClientSessionCache = s.sessions
	plain, err := dial(ctx, "tcp", s.address)
	if err != nil {
		return err
	}
	defer func() { _ = plain.Close() }() // the result is known
	defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
	conn := tls.Client(silence.Conn(plain, idleTimeout), config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return err
	}
	out := bufio.NewWriterSize(conn, 64<<10)
	for i := range d.Records {
		message := s.message(&d.Records[i])
		_, _ = out.WriteString(strconv.Itoa(len(message)) + " ")
		_, _ = out.Write(message)
	}
	if err := out.Flush(); err != nil { // has the first error of all writes
		return s.refusalOf(conn, err)
	}
	if err := conn.CloseWrite(); err != nil {
		return s.refusalOf(conn, err)
	}
	if half, ok := plain.(*net.TCPConn); ok {
		_ = half.CloseWrite() // some servers wait for the end of the TCP connection
	}
	return s.awaitClose(conn)
}

// awaitClose waits until the server has closed its half of the connection.
func (s *syslog) awaitClose(conn *tls.Conn) error {
	_, err := io.Copy(io.Discard, conn)
	var slow net.Error
	if errors.As(err, &slow) && slow.Timeout() {
		return core.Errorf(core.CodeUnavailable, "%s does not say that it has read the messages", s.address).
			WithHint("the server must close its side of a connection that is closed; is something between that does not?")
	}
	return err
}

// refusalOf returns the error that the server has sent before it closed the connection. Without one it returns the
// error of the write.
func (s *syslog) refusalOf(conn *tls.Conn, err error) error {
	var alert *net.OpError
	if _, said := conn.Read(make([]byte, 1)); errors.As(said, &alert) && alert.Op == "remote error" {
		return said
	}
	return err
}

// message returns a record as a message of RFC 5424, with the JSON as its text.
func (s *syslog) message(r *Record) []byte {
	head := fmt.Sprintf("<%d>1 %s %s instar - %s [%s origin=%s seq=\"%d\" principal=%s verb=%s service=%s] ", priority,
		r.Time.UTC().Format("2006-01-02T15:04:05.000000Z"), headerField(r.Node, 255), headerField(r.Verb, 32), element,
		quoteValue(r.Origin), r.Seq, quoteValue(r.Principal), quoteValue(r.Verb), quoteValue(strings.Join(r.Services, ",")))
	return append([]byte(head), r.encodeWithin(s.maxMessage-len(head))...)
}

// headerField converts a text to a field of the header: printable ASCII without spaces.
func headerField(text string, maxBytes int) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, text)
	return cmp.Or(text[:min(len(text), maxBytes)], "-")
}

// maxValue is the maximum length of texts that users choose, such as principals, in bytes.
const maxValue = 256

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `]`, `\]`, "\n", " ", "\r", " ", "\x00", " ")

// quoteValue converts a text to a value of structured data.
func quoteValue(text string) string {
	if len(text) > maxValue {
		text = strings.ToValidUTF8(text[:maxValue], "")
	}
	return `"` + escapes.Replace(text) + `"`
}
