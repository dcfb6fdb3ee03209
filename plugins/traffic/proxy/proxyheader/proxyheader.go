// Package proxyheader reads and writes the header of the PROXY protocol. Unlike the libraries for it, it needs no
// buffer around the connection, so the kernel can still copy the data of TCP routes.
package proxyheader

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
)

const (
	signature = "\r\n\r\n\x00\r\nQUIT\n" // of version 2
	maxLine   = 107                      // of version 1

	commandLocal, commandProxy = 0x20, 0x21
	familyTCP4, familyTCP6     = 0x11, 0x21
)

var errMalformed = errors.New("the connection does not begin with a valid PROXY header")

// Header has the ends of the client's connection. It is zero for a balancer's own connection, such as a health check.
type Header struct{ Source, Destination netip.AddrPort }

// Encode returns the header in version 1 or 2.
func (h Header) Encode(version int) []byte {
	from, to := h.Source.Addr().Unmap(), h.Destination.Addr().Unmap()
	name, family := "TCP4", byte(familyTCP4)
	if !from.Is4() || !to.Is4() {
		name, family, from, to = "TCP6", familyTCP6, netip.AddrFrom16(from.As16()), netip.AddrFrom16(to.As16())
	}
	if version == 1 {
		return fmt.Appendf(nil, "PROXY %s %s %s %d %d\r\n", name, from, to, h.Source.Port(), h.Destination.Port())
	}
	body := binary.BigEndian.AppendUint16(append(from.AsSlice(), to.AsSlice()...), h.Source.Port())
	body = binary.BigEndian.AppendUint16(body, h.Destination.Port())
	return append(append([]byte(signature), commandProxy, family, 0, byte(len(body))), body...)
}

// Read reads a header of either version, and no byte after it.
func Read(r io.Reader) (Header, error) {
	start := make([]byte, len(signature))
	_, err := io.ReadFull(r, start)
	switch {
	case err != nil:
		return Header{}, err
	case string(start) == signature:
		return readBinary(r)
	case bytes.HasPrefix(start, []byte("PROXY ")):
		return readLine(r, start)
	}
	return Header{}, errMalformed
}

func readLine(r io.Reader, line []byte) (Header, error) {
	for !bytes.HasSuffix(line, []byte("\r\n")) {
		line = append(line, 0)
		_, err := io.ReadFull(r, line[len(line)-1:])
		if err != nil || len(line) > maxLine {
			return Header{}, errors.Join(errMalformed, err)
		}
	}
	words := strings.Fields(string(line))
	if len(words) > 1 && words[1] == "UNKNOWN" {
		return Header{}, nil
	}
	if len(words) != 6 || words[1] != "TCP4" && words[1] != "TCP6" {
		return Header{}, errMalformed
	}
	source, errSource := netip.ParseAddrPort(net.JoinHostPort(words[2], words[4]))
	destination, errDestination := netip.ParseAddrPort(net.JoinHostPort(words[3], words[5]))
	return Header{source, destination}, errors.Join(errSource, errDestination)
}

func readBinary(r io.Reader) (Header, error) {
	var head struct {
		Command, Family byte
		Length          uint16
	}
	err := binary.Read(r, binary.BigEndian, &head)
	if err != nil {
		return Header{}, err
	}
	body := make([]byte, head.Length)
	_, err = io.ReadFull(r, body)
	if err != nil || head.Command == commandLocal || head.Command == commandProxy && head.Family == 0 {
		return Header{}, err
	}
	size := map[byte]int{familyTCP4: net.IPv4len, familyTCP6: net.IPv6len}[head.Family]
	if head.Command != commandProxy || size == 0 || len(body) < 2*size+4 {
		return Header{}, errMalformed
	}
	end := func(i int) netip.AddrPort {
		address, _ := netip.AddrFromSlice(body[i*size:][:size])
		return netip.AddrPortFrom(address, binary.BigEndian.Uint16(body[2*size+2*i:]))
	}
	return Header{end(0), end(1)}, nil
}
