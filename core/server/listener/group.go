package listener

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
)

// groupID returns the id of a group that is given by its name or its number.
func groupID(group string) (int, error) {
	if id, err := strconv.ParseUint(group, 10, 31); err == nil {
		return int(id), nil
	}
	found, err := user.LookupGroup(group)
	if err != nil {
		return 0, fmt.Errorf("%w: create it with `groupadd --system %s`, or write its number if it is not in /etc/group",
			err, group)
	}
	return strconv.Atoi(found.Gid)
}

// shareSocket gives the socket to SocketGroup. If that fails, the daemon still works for its own user.
func (s *Server) shareSocket(path string) {
	if s.SocketGroup == "" {
		return
	}
	id, err := groupID(s.SocketGroup)
	if err == nil {
		err = os.Lchown(path, -1, id)
	}
	if err != nil {
		s.Logger.Warn("the members of the socket's group cannot use the socket", "group", s.SocketGroup,
			"socket", path, "error", err)
	}
}
