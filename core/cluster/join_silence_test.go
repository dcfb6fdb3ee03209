package cluster

import (
	"net"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/silence/silencetest"
)

func TestJoinLeavesASilentMember(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	closed := make(chan struct{})
	var member silencetest.Peer = func(conn net.Conn) {
		silencetest.Mute()(conn)
		close(closed)
	}

	_, err := sendJoinTo(t.Context(), member.Listen(t, "tcp", "127.0.0.1:0"), "", &joinRequest{})
	if !core.Retryable(err) || !strings.Contains(err.Error(), "no answer within") {
		t.Errorf("%v", err)
	}
	<-closed
}
