package discover

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/util/dnsclient"
	hosts "github.com/rota-dns/rota/internal/util/resolve"
)

// These queries do what the package net cannot: leave out /etc/hosts, and read the additional section.

// queryTimeout lets a lookup ask three name servers.
const queryTimeout = lookupTimeout / 3

var queryTypes = map[string]uint16{"ip4": dns.TypeA, "ip6": dns.TypeAAAA, "srv": dns.TypeSRV}

// query is a Lookup that only asks the name servers of /etc/resolv.conf.
func (r *Resolver) query(ctx context.Context, network, name string) (Answer, error) {
	conf, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		conf = &dns.ClientConfig{}
	}
	if len(conf.Servers) == 0 {
		conf.Servers = []string{"127.0.0.1"} // resolv.conf(5)
	}
	return r.queryBy(ctx, conf, network, name)
}

func (r *Resolver) queryBy(ctx context.Context, conf *dns.ClientConfig, network, name string) (_ Answer, err error) {
	for _, full := range conf.NameList(name) {
		for _, host := range conf.Servers {
			q := question{server: net.JoinHostPort(host, "53"), name: full, kind: queryTypes[network]}
			var reply *dns.Msg
			if reply, err = r.exchange(ctx, "udp", q); err == nil {
				return answerOf(name, reply, nil), nil
			}
			if notFound(err) {
				break
			}
		}
		if !notFound(err) && failureEndsSearch(name) {
			break
		}
	}
	return Answer{}, err
}

// lookupAt returns a Lookup that asks one server, without search domains. It uses TCP, because over UDP Consul leaves out records and does not say so.
func lookupAt(server string) Lookup {
	r := Resolver{Dial: new(hosts.Hosts).DialContext}
	return func(ctx context.Context, network, name string) (Answer, error) {
		reply, err := r.exchange(ctx, "tcp", question{server, dns.Fqdn(name), queryTypes[network]})
		if err != nil {
			return Answer{}, err
		}
		return answerOf(name, reply, reply.Extra), nil
	}
}

type question struct {
	server, name string
	kind         uint16
}

// exchange returns a complete reply whose answer has a record of the type asked for, or a *net.DNSError.
func (r *Resolver) exchange(ctx context.Context, transport string, q question) (*dns.Msg, error) {
	msg := new(dns.Msg).SetQuestion(q.name, q.kind).SetEdns0(1232, false)
	reply, _, err := dnsclient.Client{Timeout: queryTimeout, Dial: r.dial}.Query(ctx, transport, q.server, msg)
	failure := &net.DNSError{Name: q.name, Server: q.server}
	switch {
	case err != nil:
		if op, ok := errors.AsType[*net.OpError](err); ok {
			err = op.Err // without the local port, which would make each message a new one
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = os.ErrDeadlineExceeded // "i/o timeout", as the package net says it
		}
		failure.Err, failure.Server = "no answer from "+q.server+": "+err.Error(), ""
	case reply.Truncated:
		failure.Err = "the records do not fit into one answer"
	case reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError:
		failure.Err = dns.RcodeToString[reply.Rcode]
	default:
		for _, rr := range reply.Answer {
			if rr.Header().Rrtype == q.kind {
				return reply, nil
			}
		}
		failure.Err, failure.IsNotFound = "no "+dns.TypeToString[q.kind]+" record", true
	}
	return nil, failure
}

// answerOf reads a reply. additional may have the addresses of the targets of SRV records.
func answerOf(name string, reply *dns.Msg, additional []dns.RR) Answer {
	byHost := map[string][]netip.Addr{}
	for _, rr := range additional {
		if x, ok := addressOf(rr); ok {
			host := strings.ToLower(rr.Header().Name)
			byHost[host] = append(byHost[host], x)
		}
	}
	a := describe(name, reply)
	for _, rr := range reply.Answer {
		if x, ok := addressOf(rr); ok {
			a.Addresses = append(a.Addresses, x)
		} else if s, ok := rr.(*dns.SRV); ok {
			host := strings.ToLower(s.Target)
			a.SRV = append(a.SRV, SRV{Host: host, Port: s.Port, Priority: s.Priority, Weight: s.Weight, Addresses: byHost[host]})
		}
	}
	return a
}

func addressOf(rr dns.RR) (netip.Addr, bool) {
	var ip []byte
	switch rr := rr.(type) {
	case *dns.A:
		ip = rr.A
	case *dns.AAAA:
		ip = rr.AAAA
	}
	a, ok := netip.AddrFromSlice(ip)
	return a.Unmap(), ok
}
