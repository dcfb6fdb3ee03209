package systemd

import (
	"net"
	"os"
	"strings"
	"time"
)

// Notifier tells systemd the state of a service with Type=notify. Without such a service it does nothing.
type Notifier struct{ socket string }

// NewNotifier takes the socket from the environment, and removes it there, so that no child process gets it.
func NewNotifier() Notifier {
	n := Notifier{socket: os.Getenv("NOTIFY_SOCKET")}
	_ = os.Unsetenv("NOTIFY_SOCKET") // never fails on Unix
	return n
}

// IsActive reports whether systemd expects notifications.
func (n Notifier) IsActive() bool { return n.socket != "" }

// Ready ends the start of the service, and sets the text of `systemctl status`. It may be repeated.
func (n Notifier) Ready(status string) error {
	if !n.IsActive() {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetWriteDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	_, err = conn.Write([]byte("READY=1\nSTATUS=" + strings.ReplaceAll(status, "\n", " ")))
	return err
}
