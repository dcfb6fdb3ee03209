package front

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/instarhq/instar/plugins/traffic/proxy/http1"
)

// answerError describes an invalid answer of an endpoint.
type answerError struct{ reason string }

// Error gives the reason.
func (e *answerError) Error() string { return e.reason }

var (
	errUnrequestedUpgrade = &answerError{"it answered with 101 and was not asked to switch protocols"}
	// errHTTP2 means that the endpoint got HTTP/1.1 and supports only HTTP/2.
	errHTTP2 = &answerError{"it supports only HTTP/2"}
)

// checkBeginning returns an error if the first bytes of an answer cannot be a response of HTTP/1, so that the request
// need not wait for more. A server of HTTP/2 begins with a SETTINGS frame (RFC 9113 section 3.4), whose fourth byte is
// its type.
func checkBeginning(in []byte) error {
	const version = "HTTP/"
	n := min(len(in), len(version))
	switch {
	case string(in[:n]) == version[:n]:
		return nil
	case in[0] == 0 && len(in) < 4:
		return nil
	case in[0] == 0 && in[3] == 4:
		return errHTTP2
	}
	return &answerError{fmt.Sprintf("its answer begins with %q, which is not HTTP", in[:min(len(in), 32)])}
}

// reportFailure records why a client gets a 502 or 504 instead of the endpoint's answer, in the route and in the log.
// The log has one line for many requests with the same reason.
func (s *Server) reportFailure(x *exchange, err error) {
	reason := x.describeFailure(err)
	f := &x.flight
	if f.RecordProblem(reason) {
		s.logger.Warn("an instance gave no valid answer", "route", f.RouteID(), "instance", f.Endpoint.ID,
			"address", f.Endpoint.Address, "reason", reason)
	}
}

// describeFailure describes why there was no answer that could be passed on.
func (x *exchange) describeFailure(err error) string {
	var syntax *http1.Error
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Sprintf("it did not begin to answer within %s", x.wait)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "it closed the connection in the middle of its answer"
	case errors.Is(err, io.EOF):
		return "it closed the connection without an answer"
	case errors.Is(err, syscall.ECONNRESET):
		return "it reset the connection"
	case errors.Is(err, http1.ErrBufferFull):
		return fmt.Sprintf("the head of its answer is longer than %d KiB", maxHead>>10)
	case errors.As(err, &syntax):
		return "its answer is malformed: " + syntax.Reason
	case errors.Is(err, http1.ErrBody):
		return "the chunks of its answer are malformed"
	}
	return strings.TrimSpace(err.Error())
}
