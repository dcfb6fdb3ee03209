package bypass

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

// lookup is a program of the type sk_lookup. The kernel asks it which socket gets a new connection, after the firewall
// has admitted that. It ends with this process.
type lookup struct {
	socket  *ebpf.Map // the kernel empties it when the socket is closed
	counter *ebpf.Map
	link    *link.NetNsLink
}

// onlyKey is the key in both maps.
const onlyKey = uint32(0)

// startLookup gives new IPv4 connections for an address to a listening socket.
func startLookup(at netip.AddrPort, fd int) (*lookup, error) {
	none := socket{diagAnswer: diagAnswer{Family: unix.AF_INET}}
	if err := none.reset(); err != nil {
		return nil, fmt.Errorf("a drain could not end connections: %w", err)
	}

	l := &lookup{}
	err := l.addSocket(fd)
	if err == nil {
		err = l.attach(at)
	}
	if err != nil {
		return nil, errors.Join(err, l.socket.Close(), l.counter.Close())
	}
	return l, nil
}

func (l *lookup) addSocket(fd int) (err error) {
	l.counter, err = ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return err
	}
	l.socket, err = ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.SockMap, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return err
	}

	if err := l.socket.Put(onlyKey, uint64(fd)); err != nil {
		return fmt.Errorf("the kernel refuses the program's socket, as it does one with Multipath TCP: %w", err)
	}
	return setOptions(fd)
}

func (l *lookup) attach(at netip.AddrPort) error {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "instar_route", Type: ebpf.SkLookup, AttachType: ebpf.AttachSkLookup,
		Instructions: slices.Concat(matchAddress(at), l.assignSocket()),
	})
	if err != nil {
		return err
	}
	defer func() { _ = program.Close() }() // the link keeps it

	network, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer func() { _ = network.Close() }() // it was not written

	l.link, err = link.AttachNetNs(int(network.Fd()), program)
	return err
}

// The offsets of fields in struct bpf_sk_lookup.
const (
	familyField    = 8
	protocolField  = 12
	localIPField   = 40
	localPortField = 60
)

// The program ends at the label pass, with the result SK_PASS. If it has assigned no socket, the kernel finds the
// proxy's.
const pass, skPass = "pass", 1

func matchAddress(at netip.AddrPort) asm.Instructions {
	require := func(field int16, value uint32) asm.Instructions {
		return asm.Instructions{asm.LoadMem(asm.R2, asm.R1, field, asm.Word), asm.JNE.Imm32(asm.R2, int32(value), pass)}
	}

	tests := slices.Concat(
		require(localPortField, uint32(at.Port())),
		require(protocolField, unix.IPPROTO_TCP),
		require(familyField, unix.AF_INET),
	)
	if at.Addr().IsUnspecified() {
		return tests
	}
	return append(tests, require(localIPField, binary.NativeEndian.Uint32(at.Addr().AsSlice()))...)
}

func (l *lookup) assignSocket() asm.Instructions {
	const context, found, failure = asm.R6, asm.R7, asm.R8
	return asm.Instructions{
		asm.Mov.Reg(context, asm.R1),

		asm.LoadMapPtr(asm.R1, l.socket.FD()),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, -4),
		asm.StoreImm(asm.R2, 0, int64(onlyKey), asm.Word),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, pass),
		asm.Mov.Reg(found, asm.R0),

		asm.Mov.Reg(asm.R1, context),
		asm.Mov.Reg(asm.R2, found),
		asm.Mov.Imm(asm.R3, 0),
		asm.FnSkAssign.Call(),
		asm.Mov.Reg(failure, asm.R0),

		asm.Mov.Reg(asm.R1, found),
		asm.FnSkRelease.Call(),
		asm.JNE.Imm(failure, 0, pass),

		asm.LoadMapValue(asm.R1, l.counter.FD(), 0),
		asm.Mov.Imm(asm.R2, 1),
		asm.StoreXAdd(asm.R1, asm.R2, asm.DWord),

		asm.Mov.Imm(asm.R0, skPass).WithSymbol(pass),
		asm.Return(),
	}
}

// hasSocket reports whether the instance still listens.
func (l *lookup) hasSocket() bool {
	var cookie uint64
	return l.socket.Lookup(onlyKey, &cookie) == nil
}

// count returns how many connections the socket has got.
func (l *lookup) count() (n uint64) {
	_ = l.counter.Lookup(onlyKey, &n) // an array always has its entry
	return n
}

// stop gives new connections to the proxy again, and returns the final count.
func (l *lookup) stop() uint64 {
	_ = l.socket.Delete(onlyKey) // it fails if the map is empty
	n := l.count()
	_, _, _ = l.link.Close(), l.socket.Close(), l.counter.Close() // without a socket, they have no effect
	return n
}
