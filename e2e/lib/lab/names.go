package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/miekg/dns"
)

// HostName returns the name under which Names knows host i.
func HostName(i int) string { return fmt.Sprintf("n%d.test", i) }

// Names is the DNS of the hosts of a lab.
type Names struct {
	lab      *Lab
	sockets  []net.PacketConn
	isSilent atomic.Bool
}

// ServeNames gives the hosts DNS. They share /etc/resolv.conf with the machine, so each one gets the address of its
// first server on its own loopback interface, and is answered there. No question leaves the lab.
func (l *Lab) ServeNames(ctx context.Context) (*Names, error) {
	server := "127.0.0.1" // what resolvers ask without that file
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err == nil && len(config.Servers) > 0 {
		server = config.Servers[0]
	}

	n := &Names{lab: l}
	for i := 1; i <= l.hosts; i++ {
		if err := n.serve(ctx, i, server); err != nil {
			return nil, errors.Join(err, n.Close())
		}
	}
	return n, nil
}

func (n *Names) serve(ctx context.Context, host int, server string) error {
	if !net.ParseIP(server).IsLoopback() {
		if err := ip(ctx, "-n", n.lab.namespace(host), "address", "add", server, "dev", "lo", "scope", "host"); err != nil {
			return err
		}
	}

	socket, err := n.lab.ListenUDP(ctx, host, net.JoinHostPort(server, "53"))
	if err != nil {
		return err
	}
	n.sockets = append(n.sockets, socket)
	go func() { _ = dns.ActivateAndServe(nil, socket, dns.HandlerFunc(n.answer)) }() // until the socket is closed
	return nil
}

func (n *Names) answer(w dns.ResponseWriter, query *dns.Msg) {
	if n.isSilent.Load() {
		return
	}

	reply, question := new(dns.Msg).SetRcode(query, dns.RcodeNameError), query.Question[0]
	reply.RecursionAvailable = true
	for i := 1; i <= n.lab.hosts; i++ {
		if question.Name != HostName(i)+"." {
			continue
		}
		reply.Rcode = dns.RcodeSuccess
		if question.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(n.lab.Address(i))}}
		}
	}
	_ = w.WriteMsg(reply) // the host may be off
}

// SetSilent makes DNS accept questions and answer none, or ends that.
func (n *Names) SetSilent(isSilent bool) { n.isSilent.Store(isSilent) }

// Close ends the DNS.
func (n *Names) Close() (err error) {
	for _, socket := range n.sockets {
		err = errors.Join(err, socket.Close())
	}
	return err
}
