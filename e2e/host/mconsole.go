package host

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// The messages of the kernel's management console (arch/um/drivers/mconsole.h).
type (
	request struct {
		Magic, Version, Length uint32
		Data                   [512]byte
	}
	replyHeader struct{ Failed, More, Length uint32 }
)

// configure adds a device to a running kernel. It has the syntax of the kernel's command line.
func configure(socket, device string) error {
	own := socket + ".client" // the kernel replies to the sender's address
	conn, err := net.DialUnix("unixgram", &net.UnixAddr{Name: own}, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer func() { _ = errors.Join(conn.Close(), os.Remove(own)) }() // the reply has been read
	r := request{Magic: 0xcafebabe, Version: 2}
	r.Length = uint32(copy(r.Data[:], "config "+device))
	if err := errors.Join(conn.SetDeadline(time.Now().Add(time.Minute)),
		binary.Write(conn, binary.NativeEndian, r)); err != nil {
		return err
	}
	reply := make([]byte, 1024)
	n, err := conn.Read(reply)
	if err != nil {
		return err
	}
	var header replyHeader
	size, err := binary.Decode(reply[:n], binary.NativeEndian, &header)
	if err == nil && header.Failed != 0 {
		return fmt.Errorf("the kernel refuses %s: %s", device, bytes.TrimRight(reply[size:n], "\x00"))
	}
	return err
}
