package receiver

import (
	"crypto/tls"
	"encoding/base64"
	"net"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

// mailServer accepts one message. It refuses the greeting localhost, like Google's relay, and receivers whose name is
// gone or full.
type mailServer struct {
	auth string      // the mechanisms that it offers; empty: it needs no login
	tls  *tls.Config // nil: no STARTTLS
}

// serve returns the server's address, and a channel with what a client has sent.
func (s mailServer) serve(t *testing.T) (string, <-chan string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	got := make(chan string, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			got <- s.talk(conn)
			_ = conn.Close()
		}
	}()
	return l.Addr().String(), got
}

func (s mailServer) talk(conn net.Conn) string {
	var heard strings.Builder
	c := textproto.NewConn(conn)
	ask := func(answer string) string {
		_ = c.PrintfLine("%s", answer)
		line, _ := c.ReadLine()
		return line
	}
	note := func(encoded string) {
		text, _ := base64.StdEncoding.DecodeString(encoded)
		heard.WriteString(string(text) + "\n")
	}
	for line := ask("220 ready"); line != "" && line != "QUIT"; {
		heard.WriteString(line + "\n")
		answer := "250 fine"
		switch verb, rest, _ := strings.Cut(line, " "); {
		case rest == "localhost":
			answer = "421 try again later"
		case verb == "EHLO" && s.tls != nil:
			answer = "250-hello\r\n250 STARTTLS"
		case verb == "EHLO" && s.auth != "":
			answer = "250-hello\r\n250 AUTH " + s.auth
		case verb == "STARTTLS":
			_ = c.PrintfLine("220 go on")
			c, s.tls = textproto.NewConn(tls.Server(conn, s.tls)), nil
			line, _ = c.ReadLine()
			continue
		case verb == "AUTH" && !strings.Contains(s.auth, rest[:5]):
			answer = "504 unrecognized authentication type"
		case line == "AUTH LOGIN":
			note(ask("334 VXNlcm5hbWU6"))
			note(ask("334 UGFzc3dvcmQ6"))
			answer = "235 welcome"
		case verb == "AUTH":
			note(strings.TrimPrefix(rest, "PLAIN "))
			answer = "235 welcome"
		case strings.Contains(rest, "<gone@"):
			answer = "550 no such user"
		case strings.Contains(rest, "<full@"):
			answer = "452 not now"
		case verb == "DATA":
			_ = c.PrintfLine("354 go on")
			message, _ := c.ReadDotBytes()
			heard.Write(message)
		}
		line = ask(answer)
	}
	_ = c.PrintfLine("221 bye")
	return heard.String()
}

func TestNoticesByMail(t *testing.T) {
	selfSigned := httptest.NewTLSServer(nil)
	selfSigned.Close()
	for name, c := range map[string]struct {
		server  mailServer
		options string
		want    []string
		failure string
	}{
		"the message": {options: "to=ops@example.com,ann@example.com", want: []string{
			"EHLO example.com\n", "Subject: prod: rollout shop/3 waits for an approval Bcc: all@example.com (and 1 more)\n",
			"To: <ops@example.com>, <ann@example.com>\n",
			"Message-ID: <prod-g1-000000000017-000000000018@example.com>\n", "zweite =C3=84nderung",
		}},
		"a plus, and the option twice": {
			options: "to=ops+alerts@example.com&to=ann@example.com",
			want:    []string{"TO:<ops+alerts@example.com>", "TO:<ann@example.com>"},
		},
		"one receiver has left": {
			options: "to=gone@example.com,ann@example.com", want: []string{"refuses gone@example.com: 550 no such user"},
		},
		"all receivers have left":      {options: "to=gone@example.com", failure: "550 no such user"},
		"a receiver fails for a while": {options: "to=ann@example.com,full@example.com", failure: "452 not now"},
		"only LOGIN": {
			server: mailServer{auth: "LOGIN XOAUTH2"}, options: "to=a@example.com&user=a+b",
			want: []string{"AUTH LOGIN\na+b\nsesame\n"},
		},
		"PLAIN": {
			server: mailServer{auth: "LOGIN PLAIN"}, options: "to=a@example.com&user=ann", want: []string{"\x00ann\x00sesame\n"},
		},
		"a self-signed certificate on this machine": {
			server: mailServer{tls: selfSigned.TLS}, options: "to=a@example.com", want: []string{"STARTTLS\n", "Subject: "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			address, heard := c.server.serve(t)
			stream := core.Stream{
				Name: "mail", URL: "smtp://" + address + "?from=instar@example.com&" + c.options, Content: core.StreamNotices,
			}
			Complete(&stream)
			to, err := Open(stream, credentialsFor(t, nil, map[string]string{"password": "sesame"}))
			if err != nil {
				t.Fatal(err)
			}
			err = to.Send(t.Context(),
				noticesOf("rollout shop/3 waits for an approval\r\nBcc: all@example.com", "zweite Änderung"))
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Fatalf("the error is %v, want %q", err, c.failure)
			}
			all := <-heard
			for _, want := range c.want {
				if !strings.Contains(all, want) {
					t.Errorf("the server has not got %q:\n%s", want, all)
				}
			}
		})
	}
}
