package identity

import (
	"context"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/instarhq/instar/core"
)

// ConnContext is for http.Server.ConnContext. It identifies the callers at a unix socket by the user that the client
// process had when it connected. Root, the daemon's user and the members of the socket's group are administrators.
// Other users, if the permissions of the socket admit them, have a principal and no role.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	unix, ok := conn.(*net.UnixConn)
	if !ok {
		return ctx
	}
	peer, err := peerOf(unix)
	if err != nil {
		return ctx
	}
	c := Caller{Principal: "local:" + userName(peer.uid)}
	if peer.uid == 0 || int(peer.uid) == os.Geteuid() || inGroup(peer, unix.LocalAddr().String()) {
		c.Role = core.AccessAdmin
	}
	return WithCaller(ctx, c)
}

// credentials are the user and the group of the process at the other end of a socket.
type credentials struct{ uid, gid uint32 }

// inGroup reports whether the process belongs to the socket's group.
func inGroup(peer credentials, socket string) bool {
	group, ok := groupOf(socket)
	if !ok {
		return false
	}
	if peer.gid == group {
		return true
	}
	u, err := user.LookupId(strconv.FormatUint(uint64(peer.uid), 10))
	if err != nil {
		return false
	}
	groups, err := u.GroupIds()
	return err == nil && slices.Contains(groups, strconv.FormatUint(uint64(group), 10))
}

// userName returns the name of a user, or the number if it has no name.
func userName(uid uint32) string {
	number := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(number); err == nil && u.Username != "" {
		return u.Username
	}
	return number
}
