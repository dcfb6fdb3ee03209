package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// unreachable is the error of the system for a connection that could not be made.
type unreachable struct{ cause error }

func (e unreachable) Error() string   { return e.cause.Error() }
func (e unreachable) Unwrap() []error { return []error{ErrUnreachable, e.cause} }

// dialError explains why there is no connection, with advice. The advice depends on the cause: a socket without
// permission, a daemon that does not run, or an unreachable machine.
func (c *Client) dialError(cause error) error {
	if c.unix && errors.Is(cause, fs.ErrPermission) {
		return socketDenied(strings.TrimPrefix(c.address, "unix://"), cause)
	}
	where := c.address
	if _, err := os.Stat(packageSocket); where == devAddress && errors.Is(err, fs.ErrNotExist) {
		where = "unix://" + packageSocket + " or " + where // Discover has looked there first
	}
	err := core.Errorf(core.CodeUnavailable, "no instard answers at %s: %w", where, unreachable{cause})
	if c.isOneOfMany {
		return err.WithHint("this request is for one node, so no other member answers it; name another node with -address")
	}
	if c.unix || isPrivate(c.endpoint) {
		return err.WithHint("start it (systemctl start instard; to try it out: instard -dev -data-dir DIR), or say "+
			"where it is with -address or %s", EnvAddress)
	}
	return err.WithHint("check that instard runs there, that the api block of its configuration has this address as " +
		"listen, and that no firewall is in between")
}

// certificateError explains that the check of a server's certificate has failed. It returns nil for other errors.
func (c *Client) certificateError(err error) error {
	if e, ok := core.AsError(err); ok {
		return e
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return core.Errorf(core.CodeDenied, "the certificate of %s is not trusted: %w", c.address, e.Err).
			WithHint("instar login %s; or set INSTAR_CA_DIGEST to the digest that `instar whoami` prints on a node", c.address)
	}
	return nil
}

// socketDenied explains which accounts may use a socket.
func socketDenied(path string, cause error) error {
	err := core.Errorf(core.CodeDenied, "this account may not use the socket %s of instard: %w", path, cause)
	info, statErr := os.Stat(path)
	if statErr != nil { // one of its folders is closed
		return err.WithHint(
			"use sudo; or, for a path that others can reach, %s", setting.InBlock("api", "socket", "/run/instar.sock"))
	}
	if group := writingGroup(info); group != "" {
		return err.WithHint("use sudo, or add the account to the group %s and log in again", group)
	}
	return err.WithHint("use sudo; from other accounts: instar login https://HOST:%s", apiPort)
}

// writingGroup returns the name of the group that may write to a file. It returns "" if there is none, or only root's.
func writingGroup(info fs.FileInfo) string {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Gid == 0 || info.Mode().Perm()&0o020 == 0 {
		return ""
	}
	id := strconv.FormatUint(uint64(stat.Gid), 10)
	if group, err := user.LookupGroupId(id); err == nil {
		return group.Name
	}
	return id
}

// unknownRequest returns an error with both versions if an older daemon does not know the request, or a field of it. It
// returns nil for all other errors.
func (c *Client) unknownRequest(ctx context.Context, req call, err error) error {
	e, ok := core.AsError(err)
	if !ok {
		return nil
	}
	var what string
	switch {
	case e.Code == core.CodeNotFound && strings.HasPrefix(e.Message, "there is no "+req.method+" /"):
		what = "this request (" + req.method + " " + req.path + ")"
	case e.Code == core.CodeInvalid && strings.Contains(e.Message, "unexpected property"):
		what = "a part of this request (" + e.Message + ")"
	default:
		return nil
	}
	health, healthErr := c.Health(ctx)
	if healthErr != nil {
		return nil //nolint:nilerr // the caller returns the first error
	}
	own := "the client is newer"
	if c.version != "" {
		own = "the client has version " + c.version
	}
	return core.Errorf(core.CodeUnsupported, "instard at %s has version %s and does not know %s; %s",
		c.address, health.Version, what, own).
		WithHint("upgrade instard on that node, or use the client of version %s", health.Version)
}

// decodeError decodes the answer to a request that failed.
func (c *Client) decodeError(ctx context.Context, req call, resp *http.Response) error {
	err := decodeProblem(resp)
	if unknown := c.unknownRequest(ctx, req, err); unknown != nil {
		return unknown
	}
	return err
}

// dialCause returns the cause if no connection could be made, and nil if it broke later.
func dialCause(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return op.Err
	}
	return nil
}
