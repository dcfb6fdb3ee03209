package listener

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestSocketGroup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file to any group")
	}
	for group, want := range map[string]int{"4321": 4321, "root": 0, "no-such-group": os.Getegid(), "": os.Getegid()} {
		s := &Server{
			Context: t.Context(), Failed: func(err error) { t.Error(err) }, Logger: hclog.NewNullLogger(), SocketGroup: group,
		}
		path := filepath.Join(t.TempDir(), "s")
		if err := s.Unix(t.Context(), path, http.NotFoundHandler()); err != nil {
			t.Fatal(err)
		}
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); err != nil || int(st.Gid) != want {
			t.Errorf("%q: the socket has the group %d (%v), want %d", group, st.Gid, err, want)
		}
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	}
}
