package receiver

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/bucket"
	"github.com/instarhq/instar/sdk/kit/silence"
)

// Delivery is one message to a receiver. It has consecutive records, a tree head or notices.
type Delivery struct {
	// "prod-g1-000000000017-000000000042": the name depends only on the records, so receivers can recognize repetitions
	Name     string
	Records  []Record
	TreeHead string // a signed note, as `instar audit verify` reads it
	Notices  []Notice
}

// Receiver is a system outside of the cluster. Send returns nil only when it has confirmed the whole delivery. After an
// error the same delivery is sent again; after CodeTooLarge with fewer records.
type Receiver interface {
	Send(ctx context.Context, d *Delivery) error
}

// idleTimeout is the time after which a receiver that neither reads nor sends data is given up.
const idleTimeout = silence.ShortLimit

// dial connects to a receiver. Tests replace it.
var dial = (&net.Dialer{Timeout: idleTimeout}).DialContext

// Open returns the receiver of a stream. It connects when something is sent.
func Open(s core.Stream, c Credentials) (Receiver, error) {
	target, err := Check(&s)
	if err != nil {
		return nil, err
	}
	switch target.Scheme {
	case "syslog":
		return newSyslog(target, c), nil
	case "https", "http":
		return &webhook{url: s.URL, template: s.Template, credentials: c}, nil
	case "smtp", "smtps":
		return newMailer(target, c), nil
	}
	return &files{address: s.URL, retain: s.Retain.Std()}, nil
}

const (
	shortestEvery = 100 * time.Millisecond
	longestEvery  = 7 * 24 * time.Hour
)

// Complete sets the default interval of a stream, if it has none.
func Complete(s *core.Stream) {
	if s.Content == "" {
		s.Content = core.StreamRecords
	}
	if s.Every != 0 {
		return
	}
	switch {
	case s.Content == core.StreamCheckpoints:
		s.Every = core.Duration(time.Hour)
	case strings.HasPrefix(s.URL, "syslog:"), strings.HasPrefix(s.URL, "http"):
		s.Every = core.Duration(time.Second)
	default:
		s.Every = core.Duration(time.Minute) // each delivery is a file
	}
}

// Check returns an error if the settings of a stream are invalid. Else it returns the parsed address.
func Check(s *core.Stream) (*url.URL, error) {
	target, err := address(s.URL)
	if err != nil {
		return nil, err
	}
	mail := target.Scheme == "smtp" || target.Scheme == "smtps"
	remote := target.Scheme == "syslog" || target.Scheme == "https" || target.Scheme == "http" || mail
	switch {
	case s.Content != core.StreamRecords && s.Content != core.StreamCheckpoints && s.Content != core.StreamNotices:
		return nil, core.Errorf(core.CodeInvalid, "stream %q: content %q is neither records, checkpoints nor notices",
			s.Name, s.Content)
	case mail && s.Content != core.StreamNotices:
		return nil, core.Errorf(core.CodeInvalid, "stream %q: only notices are sent by e-mail", s.Name)
	case s.Content == core.StreamNotices && !mail && target.Scheme != "https" && target.Scheme != "http":
		return nil, core.Errorf(core.CodeInvalid, "stream %q: notices are sent to a webhook or by e-mail, not to %s",
			s.Name, target.Scheme)
	case s.Template != "" && (s.Content != core.StreamNotices || mail):
		return nil, core.Errorf(core.CodeInvalid, "stream %q: a template is for notices to a webhook", s.Name)
	case s.Every.Std() < shortestEvery || s.Every.Std() > longestEvery:
		return nil, core.Errorf(core.CodeInvalid, "stream %q: every %s is not between %s and %s",
			s.Name, s.Every, shortestEvery, core.Duration(longestEvery))
	case s.Records < 0 || s.Records > 0 && s.Content != core.StreamCheckpoints:
		return nil, core.Errorf(core.CodeInvalid, "stream %q: a number of records is for checkpoints, and not negative",
			s.Name)
	case s.Content == core.StreamCheckpoints && target.Scheme == "syslog":
		return nil, core.Errorf(core.CodeInvalid, "stream %q: checkpoints are files, which syslog does not take", s.Name).
			WithHint("send them to a directory, a bucket or a URL, where the auditor finds them")
	case s.Retain < 0 || s.Retain > 0 && target.Scheme != "s3":
		return nil, core.Errorf(core.CodeInvalid, "stream %q: only S3 retains files", s.Name)
	case !remote:
		return target, bucket.CheckAddress(s.URL)
	case mail:
		return target, checkMail(target)
	}
	return target, checkTemplate(s)
}

func address(text string) (*url.URL, error) {
	if filepath.IsAbs(text) {
		return &url.URL{Scheme: "file", Path: text}, nil
	}
	target, err := url.Parse(text)
	if err != nil || target.Scheme == "" {
		return nil, core.Errorf(core.CodeInvalid, "%q is not a valid address of a receiver", text).
			WithHint(
				"give syslog://host:6514, https://host/path, s3://bucket?region=…, azblob://container, or an absolute directory")
	}
	switch target.Scheme {
	case "file", "s3", "azblob":
		return target, nil
	case "syslog", "https", "http", "smtp", "smtps":
	default:
		return nil, core.Errorf(core.CodeInvalid, "%q: %s is not supported", target.Redacted(), target.Scheme).
			WithHint("syslog, https, s3, azblob and file are, and smtp and smtps for notices")
	}
	if target.User != nil {
		return nil, core.Errorf(core.CodeInvalid,
			"the address of a receiver must not hold a password: addresses are stored and shown").
			WithHint("put a token into the directory of the stream's credentials, on every voter")
	}
	if target.Hostname() == "" {
		return nil, core.Errorf(core.CodeInvalid, "%q names no host", text)
	}
	if target.Scheme == "http" && !isLoopback(target.Hostname()) {
		return nil, core.Errorf(core.CodeInvalid, "%q: the audit log leaves a machine encrypted only", text).
			WithHint("use https; http is for a collector on this machine, at 127.0.0.1")
	}
	if target.Scheme == "syslog" {
		if _, err := maxMessage(target); err != nil {
			return nil, err
		}
	}
	return target, nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

const (
	defaultMessage  = 8 << 10 // RFC 5425 recommends that every receiver accepts this; it is the default of rsyslog
	shortestMessage = 2 << 10
	longestMessage  = 4 << 20
)

// maxMessage returns the longest message that a syslog server accepts, from its address: ?max=65536.
func maxMessage(target *url.URL) (int, error) {
	for name := range target.Query() {
		if name != "max" {
			return 0, core.Errorf(core.CodeInvalid, "%s: %q is not an option of a syslog server",
				target.Redacted(), name).WithHint("max is, as in ?max=65536")
		}
	}
	text := target.Query().Get("max")
	if text == "" {
		return defaultMessage, nil
	}
	size, err := strconv.Atoi(text)
	if err != nil || size < shortestMessage || size > longestMessage {
		return 0, core.Errorf(core.CodeInvalid, "%s: max is the longest message in bytes, from %d to %d",
			target.Redacted(), shortestMessage, longestMessage)
	}
	return size, nil
}

// Name returns the name of a delivery with the records from first to last. If first is 0, it has the tree head at last.
func Name(origin string, first, last uint64) string {
	cluster, rest, _ := strings.Cut(origin, "/")
	generation := rest[strings.LastIndex(rest, "/")+1:]
	if first == 0 {
		return fmt.Sprintf("%s-g%s-%012d", cluster, generation, last)
	}
	return fmt.Sprintf("%s-g%s-%012d-%012d", cluster, generation, first, last)
}
