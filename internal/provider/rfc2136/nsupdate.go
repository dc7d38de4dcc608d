package rfc2136

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// The types nsupdate and knsupdate.
var (
	NSUpdateKind  = nsupdateKindOf("nsupdate")
	KNSUpdateKind = nsupdateKindOf("knsupdate")
)

func nsupdateKindOf(program string) settings.PublisherKind {
	return settings.PublisherKind{
		Type: program, MaxRecords: bindMaxRecords, AloneReadGap: provider.ServerReadGap,
		New: func() settings.Publisher {
			return &NSUpdateOptions{Command: []string{program}, Timeout: provider.CommandTimeout}
		},
	}
}

// NSUpdateOptions configure an NSUpdate.
type NSUpdateOptions struct {
	Command []string      // absolute path of nsupdate or knsupdate, and further arguments; no keys
	Servers Options       // rota reads from them; the program sends updates over TCP to the one that answers
	Timeout time.Duration // of one run; 0: 10 seconds, at most a minute
	Run     provider.Run
}

// Keys names the keys of the configuration.
func (o *NSUpdateOptions) Keys(k settings.PublisherKeys) {
	k.Program(&o.Command, "command", "Path of the program, or its name. Default: the type.")
	k.Servers(&o.Servers.Servers, "servers", settings.Required, primariesDoc)
	k.Timeout(&o.Timeout)
	k.TSIG(&o.Servers.PlainReads)
	k.ZoneOrZones()
}

// Open returns the backend with these options.
func (o *NSUpdateOptions) Open(c provider.Common) (_ provider.Backend, err error) {
	n := *o
	n.Servers, n.Run = o.Servers.with(c), c.Run
	if n.Command, err = c.Find(o.Command); err != nil {
		return nil, err
	}
	return NewNSUpdate(n)
}

// NSUpdate is a Backend that reads by DNS and writes by nsupdate (BIND) or knsupdate (Knot). It is for sites that
// must use these programs, for example through a wrapper that has the credentials. The whole update, with the key and
// the fence, is on the standard input of the program.
type NSUpdate struct {
	o    NSUpdateOptions
	read *Backend
}

// NewNSUpdate checks the options. It opens no connection.
func NewNSUpdate(o NSUpdateOptions) (*NSUpdate, error) {
	var err error
	if o.Timeout, err = provider.CheckCommand("nsupdate", o.Command, o.Timeout, o.Run); err != nil {
		return nil, err
	}
	read, err := New(o.Servers)
	if err != nil {
		return nil, fmt.Errorf("nsupdate: %w", err)
	}
	return &NSUpdate{o: o, read: read}, nil
}

// Capabilities are the same as those of Backend.
func (b *NSUpdate) Capabilities() provider.Capabilities { return b.read.Capabilities() }

// Zone does the same as Backend.Zone.
func (b *NSUpdate) Zone(ctx context.Context, name rota.Name) (rota.Name, error) {
	return b.read.Zone(ctx, name)
}

// Read does the same as Backend.Read.
func (b *NSUpdate) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	return b.read.Read(ctx, zone, keys)
}

// Write runs the program once for each UPDATE that Backend.Write would send.
func (b *NSUpdate) Write(ctx context.Context, batch provider.Batch) (int, error) {
	return b.read.write(ctx, batch, func(ctx context.Context, m *dns.Msg) error { return b.run(ctx, batch.Zone, m) })
}

func (b *NSUpdate) run(ctx context.Context, zone rota.Name, m *dns.Msg) error {
	conn := b.read.writes[b.read.current.Load()]
	script, err := updateScript(m, conn)
	if err != nil {
		return &provider.Reason{Code: provider.CodeUnsupported, Zone: zone, Text: text.CleanReason("%v", err), Advice: "take the service out of this publisher"}
	}
	// Options of both programs: TCP, no retries, and a time limit below ours.
	limit := strconv.Itoa(max(1, int(b.o.Timeout/time.Second)-1))
	c := process.Command{
		Argv: append(b.o.Command[:len(b.o.Command):len(b.o.Command)], "-v", "-r", "0", "-t", limit), Stdin: script, Timeout: b.o.Timeout,
	}
	out, err := b.o.Run(ctx, c)
	if conn.key != nil { // a program may show a line of its script
		out.Stderr = bytes.ReplaceAll(out.Stderr, []byte(oneLine(conn.key.Secret)), []byte("***"))
	}
	return b.outcome(m, conn, c, out, err)
}

// oneLine removes line breaks from base64.
func oneLine(secret string) string { return strings.NewReplacer("\r", "", "\n", "").Replace(secret) }

// updateScript converts an UPDATE into the input of both programs. The last line must be send; without it they do
// nothing and exit with 0.
func updateScript(m *dns.Msg, r *serverConn) ([]byte, error) {
	host, port, err := net.SplitHostPort(r.server)
	if err != nil {
		return nil, err
	}
	if a := r.knownServers().hosts.Preferred(host); a.IsValid() { // the address that answered when the zone was read
		host = a.String()
	}
	var s bytes.Buffer
	line := func(words ...string) {
		text := strings.Join(words, " ")
		if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
			err = fmt.Errorf("what follows %q cannot be written in a script", words[0]) // it may be the key
		}
		s.WriteString(text + "\n")
	}
	line("server", host, port)
	line("zone", m.Question[0].Name)
	if r.key != nil {
		line("key", strings.TrimSuffix(cmp.Or(r.key.Algorithm, "hmac-sha256"), ".")+":"+r.key.CanonicalName(), oneLine(r.key.Secret))
	}
	data := func(rr dns.RR) string { return strings.TrimPrefix(rr.String(), rr.Header().String()) }
	for _, rr := range m.Answer {
		h := rr.Header()
		switch h.Class {
		case dns.ClassNONE:
			line("prereq nxrrset", h.Name, dns.Type(h.Rrtype).String())
		case dns.ClassANY:
			line("prereq yxrrset", h.Name, dns.Type(h.Rrtype).String())
		default:
			line("prereq yxrrset", h.Name, dns.Type(h.Rrtype).String(), data(rr))
		}
	}
	for _, rr := range m.Ns {
		h := rr.Header()
		if h.Class == dns.ClassANY {
			line("update delete", h.Name, dns.Type(h.Rrtype).String())
		} else {
			line("update add", h.Name, strconv.FormatUint(uint64(h.Ttl), 10), dns.Type(h.Rrtype).String(), data(rr))
		}
	}
	line("send")
	return s.Bytes(), err
}

var (
	// updateFailed finds the rcode, and the one of the signature, in what either program says.
	updateFailed = regexp.MustCompile(`update failed[^A-Z]*([A-Z]+)(?:\(([A-Z]+)\))?`)
	// updateUnverified is knsupdate's word for an answer whose signature it does not believe; the answer follows on stdout.
	updateUnverified = regexp.MustCompile(`reply verification`)
	updateStatus     = regexp.MustCompile(`status: ([A-Z]+)`)
	updateUnanswered = regexp.MustCompile(`(?i)Communication with .* failed|can't connect|time(d )?out`)
)

// outcome finds the result of an update in the exit code and the output.
func (b *NSUpdate) outcome(m *dns.Msg, r *serverConn, c process.Command, out process.Output, err error) error {
	failed := updateFailed.FindSubmatch(out.Stderr)
	unverified := updateUnverified.Match(out.Stderr)
	if err == nil && out.Code == 0 && failed == nil && !unverified {
		return nil
	}
	why := provider.FailedCommand(c, out, err, true)
	why.Server = r.server
	if err != nil {
		return why
	}
	number := func(found [][]byte, i int) int {
		if i < len(found) {
			if n, ok := dns.StringToRcode[string(found[i])]; ok {
				return n
			}
		}
		return dns.RcodeSuccess
	}
	rcode, tsig := number(failed, 1), number(failed, 2)
	if unverified {
		if rcode = number(updateStatus.FindSubmatch(out.Stdout), 1); rcode == dns.RcodeSuccess {
			return r.forged(m, "is not signed as it should be")
		}
		if rcode >= dns.RcodeBadSig {
			rcode, tsig = dns.RcodeNotAuth, rcode
		}
	}
	switch {
	case rcode == dns.RcodeNXRrset, rcode == dns.RcodeYXRrset, rcode == dns.RcodeNameError, rcode == dns.RcodeYXDomain:
		if !unverified {
			return provider.ErrChanged
		}
	case rcode == dns.RcodeSuccess && updateUnanswered.Match(out.Stderr):
		return r.unreachable(m, errors.New(provider.LastError(c, out)), true)
	case rcode == dns.RcodeSuccess:
		return why
	}
	why = r.explain(m, rcode, uint16(tsig))
	why.InDoubt = unverified || rcode == dns.RcodeNotAuth // such an answer may be unsigned
	return why
}

// Primaries returns the servers that take the updates.
func (o *NSUpdateOptions) Primaries() []string { return o.Servers.Servers }
