package lab

import (
	"encoding/binary"
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// captureBytes is the room for the packets of one capture.
const captureBytes = 32 << 20

// Capture returns the packets that pass the cable of host i while a function runs, one after the other.
func (l *Lab) Capture(i int, during func()) (packets []byte, err error) {
	var socket int
	entering := l.enter(i, func() { socket, err = tapCable() })
	if err := errors.Join(entering, err); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unix.Close(socket)) }()

	during()
	for packet := make([]byte, 128<<10); ; {
		n, err := unix.Read(socket, packet)
		if errors.Is(err, unix.EAGAIN) {
			return packets, nil
		}
		if err != nil {
			return nil, err
		}
		packets = append(packets, packet[:n]...)
	}
}

func tapCable() (int, error) {
	cable, err := net.InterfaceByName("eth0")
	if err != nil {
		return 0, err
	}
	socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}

	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	if err := errors.Join(
		unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBytes),
		unix.Bind(socket, &unix.SockaddrLinklayer{Protocol: all, Ifindex: cable.Index}),
	); err != nil {
		return 0, errors.Join(err, unix.Close(socket))
	}
	return socket, nil
}
