package receiver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// mailer sends notices by e-mail. The server confirms each message.
type mailer struct {
	target      *url.URL
	credentials Credentials
	from        *mail.Address
	to          []*mail.Address
}

// newMailer returns the receiver for an address that has passed checkMail.
func newMailer(target *url.URL, c Credentials) *mailer {
	return &mailer{target: target, credentials: c, from: addressesOf(target, "from")[0], to: addressesOf(target, "to")}
}

// checkMail returns an error if the address of a mail server lacks the sender or the receivers.
func checkMail(target *url.URL) error {
	for name := range target.Query() {
		if name != "from" && name != "to" && name != "user" {
			return core.Errorf(core.CodeInvalid, "%s: %q is not an option of a mail server", target.Redacted(), name).
				WithHint("from, to and user are")
		}
	}
	for _, name := range []string{"from", "to"} {
		if list := addressesOf(target, name); len(list) == 0 || name == "from" && len(list) != 1 {
			return core.Errorf(core.CodeInvalid, "%s: %s is not a valid e-mail address", target.Redacted(), name).
				WithHint("example: smtp://mail.example.com:587?from=instar@example.com&to=ops@example.com")
		}
	}
	return nil
}

// addressesOf returns the e-mail addresses of an option, which may occur several times; nil if one is invalid.
func addressesOf(target *url.URL, option string) []*mail.Address {
	for _, values := range []url.Values{target.Query(), queryWithPlus(target)} {
		if list, err := mail.ParseAddressList(strings.Join(values[option], ",")); err == nil {
			return list
		}
	}
	return nil
}

// queryWithPlus reads the options with + as itself and not as a space, as in ops+alerts@example.com.
func queryWithPlus(target *url.URL) url.Values {
	return (&url.URL{RawQuery: strings.ReplaceAll(target.RawQuery, "+", "%2B")}).Query()
}

// Send implements Receiver.
func (m *mailer) Send(ctx context.Context, d *Delivery) error {
	ctx, cancel := context.WithTimeout(ctx, 2*idleTimeout)
	defer cancel()
	client, err := m.connect(ctx)
	if err != nil {
		return m.explain(err)
	}
	defer func() { _ = client.Close() }() // after Quit it is closed already
	refused, err := m.address(client)
	if err != nil {
		return m.explain(err)
	}
	w, err := client.Data()
	if err == nil {
		_, err = w.Write(m.compose(d, refused))
		err = errors.Join(err, w.Close())
	}
	if err != nil {
		return m.explain(err)
	}
	_ = client.Quit() // the server has the message
	return nil
}

// address names the sender and the receivers. A receiver that the server refuses permanently must not keep the message
// from the others: refused has a sentence about each.
func (m *mailer) address(client *smtp.Client) (refused []string, err error) {
	if err := client.Mail(m.from.Address); err != nil {
		return nil, err
	}
	for _, receiver := range m.to {
		if err = client.Rcpt(receiver.Address); err == nil {
			continue
		}
		var answer *textproto.Error
		if !errors.As(err, &answer) || answer.Code < 500 {
			return nil, err
		}
		refused = append(refused, fmt.Sprintf("The mail server refuses %s: %d %s", receiver.Address, answer.Code, answer.Msg))
	}
	if len(refused) == len(m.to) {
		return nil, err
	}
	return refused, nil
}

// connect returns an encrypted connection, with the user logged in if there is one. Only a server on this machine may
// do without encryption.
func (m *mailer) connect(ctx context.Context) (*smtp.Client, error) {
	host, port := m.target.Hostname(), m.target.Port()
	config, err := m.credentials.tls(host)
	if err != nil {
		return nil, err
	}
	// A server on this machine needs no encryption at all, and usually has a self-signed certificate.
	config.InsecureSkipVerify = isLoopback(host) && config.RootCAs == nil
	direct := m.target.Scheme == "smtps"
	if port == "" {
		port = "587"
		if direct {
			port = "465"
		}
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	plain := conn
	context.AfterFunc(ctx, func() { _ = plain.SetDeadline(time.Now()) }) // it fails if the connection is closed
	if direct {
		conn = tls.Client(conn, config)
	}
	client, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if err := client.Hello(m.domain()); err != nil { // some servers refuse the default, localhost
		return nil, errors.Join(err, client.Close())
	}
	if encrypts, _ := client.Extension("STARTTLS"); encrypts && !direct {
		err = client.StartTLS(config)
	} else if !direct && !isLoopback(host) {
		err = core.Errorf(core.CodeInvalid, "%s does not encrypt", host).WithHint("use a server with STARTTLS, or smtps")
	}
	if user := queryWithPlus(m.target).Get("user"); user != "" && err == nil {
		password, readErr := m.credentials.read(filePassword)
		if err = readErr; err == nil {
			err = client.Auth(chooseAuth(client, user, string(password), host))
		}
	}
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}

// domain returns the domain of the sender.
func (m *mailer) domain() string { return m.from.Address[strings.LastIndex(m.from.Address, "@")+1:] }

// chooseAuth returns the mechanism PLAIN, or LOGIN for servers that offer only that one, like those of Microsoft.
func chooseAuth(client *smtp.Client, user, password, host string) smtp.Auth {
	_, offered := client.Extension("AUTH")
	if mechanisms := strings.Fields(strings.ToUpper(offered)); slices.Contains(mechanisms, "LOGIN") &&
		!slices.Contains(mechanisms, "PLAIN") {
		return &loginAuth{answers: []string{user, password}}
	}
	return smtp.PlainAuth("", user, password, host)
}

// loginAuth is the mechanism LOGIN: the server asks for the user, and then for the password.
type loginAuth struct{ answers []string }

// Start implements smtp.Auth.
func (*loginAuth) Start(*smtp.ServerInfo) (string, []byte, error) { return "LOGIN", nil, nil }

// Next implements smtp.Auth.
func (a *loginAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(a.answers) == 0 {
		return nil, errors.New("the login asks for more than a user and a password")
	}
	answer := a.answers[0]
	a.answers = a.answers[1:]
	return []byte(answer), nil
}

// compose returns the message. A repeated delivery has the same id, by which mail programs recognise it.
func (m *mailer) compose(d *Delivery, refused []string) []byte {
	receivers := make([]string, len(m.to))
	for i := range m.to {
		receivers[i] = m.to[i].String()
	}
	subject := textOf(d.Notices[:1])
	if more := len(d.Notices) - 1; more > 0 {
		subject = fmt.Sprintf("%s (and %d more)", subject, more)
	}
	var out bytes.Buffer
	for _, header := range [][2]string{
		{"From", m.from.String()},
		{"To", strings.Join(receivers, ", ")},
		{"Subject", mime.QEncoding.Encode("utf-8", shorten(subject, maxSubject))},
		{"Date", d.Notices[len(d.Notices)-1].Time.Format(time.RFC1123Z)},
		{"Message-ID", "<" + d.Name + "@" + m.domain() + ">"},
		{"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&out, "%s: %s\r\n", header[0], header[1])
	}
	out.WriteString("\r\n")
	body := quotedprintable.NewWriter(&out)
	for i := range d.Notices {
		n := &d.Notices[i]
		fmt.Fprintf(body, "%s  %s\r\n", n.Time.UTC().Format("2006-01-02 15:04:05 MST"), textOf(d.Notices[i:i+1]))
	}
	for _, sentence := range refused {
		fmt.Fprintf(body, "\r\n%s\r\n", sentence)
	}
	_ = body.Close() // writes to memory
	return out.Bytes()
}

// maxSubject is the longest subject that mail programs show.
const maxSubject = 150

// explain turns an answer of the server into an error for people.
func (m *mailer) explain(err error) error {
	var answer *textproto.Error
	if errors.As(err, &answer) {
		return core.Errorf(core.CodeUnavailable, "%s answers %d %s", m.target.Host, answer.Code, answer.Msg)
	}
	if _, is := core.AsError(err); is {
		return err
	}
	return unreachable(m.target.String(), err)
}
