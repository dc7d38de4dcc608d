package probe

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

var tlsKind = kind{CheckKind: rota.CheckKind{Kind: rota.KindTLS, TLS: rota.AlwaysTLS}, probe: probeTLS, needsTCP: true, prepare: prepareStartTLS, canRunInLoop: true}

// probeTLS makes a handshake and checks the certificate. If the check has send or expect, it also sends and reads.
func probeTLS(ctx context.Context, r *run) finding {
	c, release, bad := r.dialTLS(ctx)
	if bad != nil {
		return *bad
	}
	conn := c.NetConn().(*handshakeConn)
	defer func() { release(); _ = conn.Close() }()
	if err := conn.flush(); err != nil {
		return r.classify(ctx, "tls", err)
	}
	defer r.finishTLS(c, conn.Conn)
	if r.plan.converses() {
		return r.sendExpect(ctx, c)
	}
	if quit := startTLSProtocols[r.plan.check.StartTLS].quit; quit != "" {
		_, _ = io.WriteString(c, quit)
	}
	if r.certRequested {
		if f := r.clientCertRequired(ctx, c); f != nil {
			return *f
		}
	}
	return up("handshake, %s", r.trace.TLS.Version)
}

// clientCertRequired finds out whether the server requires the client certificate that it asked for. In TLS 1.3 our
// side ends the handshake before the server has checked our certificate. So this closes our side and reads the server's
// answer: an alert if it refuses (RFC 8446 §4.4.2.4). A timeout is not a refusal.
func (r *run) clientCertRequired(ctx context.Context, c *tls.Conn) *finding {
	_ = c.CloseWrite()
	_, err := io.CopyN(io.Discard, c, int64(r.plan.maxBody))
	if _, _, ok := alertOf(err); ok {
		f := r.classify(ctx, "tls", err)
		return &f
	}
	return nil
}

// startTLSProtocols has the values of rota.Check.StartTLS.
var startTLSProtocols = map[string]struct {
	ask    func(*plainDialog)
	greets bool   // the server speaks first
	quit   string // sent after the handshake, so that the server logs no lost connection
}{
	"smtp":     {(*plainDialog).smtp, true, "QUIT\r\n"},
	"imap":     {(*plainDialog).imap, true, "b LOGOUT\r\n"},
	"postgres": {(*plainDialog).postgres, false, ""},
	"ldap":     {(*plainDialog).ldap, false, "\x30\x05\x02\x01\x02\x42\x00"}, // UnbindRequest
}

func prepareStartTLS(p *compiledCheck) error {
	if name := p.check.StartTLS; name != "" && startTLSProtocols[name].ask == nil {
		return fmt.Errorf("starttls %q is not known to this version", name)
	}
	return nil
}

// startTLS asks for the handshake, if the check says so. It returns nil when that can begin.
func startTLS(ctx context.Context, r *run, c net.Conn) *finding {
	protocol := r.plan.check.StartTLS
	if protocol == "" {
		return nil
	}
	defer r.begin("starttls")(protocol)
	if err := askForTLS(protocol, c, c, localEnd(c).Addr()); err != nil {
		return new(r.classify(ctx, "starttls", err))
	}
	return nil
}

// maxPlainDialog limits what is read before the handshake, in bytes.
const maxPlainDialog = 16 << 10

func askForTLS(protocol string, in io.Reader, out io.Writer, local netip.Addr) error {
	limited := &io.LimitedReader{R: in, N: maxPlainDialog}
	d := plainDialog{in: bufio.NewReader(limited), out: out, local: local}
	startTLSProtocols[protocol].ask(&d)
	switch {
	case d.err != nil && limited.N == 0:
		return fmt.Errorf("more than %d bytes before the handshake", maxPlainDialog)
	case d.err == nil && d.in.Buffered() > 0:
		return errors.New("unexpected data before the handshake")
	}
	return d.err
}

// plainDialog is the part of a connection before TLS. After the first error its methods do nothing.
type plainDialog struct {
	in    *bufio.Reader
	out   io.Writer
	local netip.Addr
	err   error
}

func (d *plainDialog) require(ok bool, format string, args ...any) {
	if d.err == nil && !ok {
		d.err = fmt.Errorf(format, args...)
	}
}

func (d *plainDialog) send(text string) {
	if d.err == nil {
		_, d.err = io.WriteString(d.out, text)
	}
}

func (d *plainDialog) next() (b byte) {
	if d.err == nil {
		b, d.err = d.in.ReadByte()
	}
	return b
}

// reply reads lines until one does not begin with more. That one must begin with want.
func (d *plainDialog) reply(want, more string) {
	for d.err == nil {
		var line string
		if line, d.err = d.in.ReadString('\n'); more == "" || !strings.HasPrefix(line, more) {
			d.require(strings.HasPrefix(strings.ToUpper(line), strings.ToUpper(want)), "answered %.80q, want %q", strings.TrimSpace(line), want)
			return
		}
	}
}

// smtp follows RFC 3207. A vantage may have no name, so EHLO has its address (RFC 5321 §4.1.3).
func (d *plainDialog) smtp() {
	literal := d.local.String()
	if d.local.Is6() {
		literal = "IPv6:" + literal
	}
	d.reply("220", "220-")
	d.send("EHLO [" + literal + "]\r\n")
	d.reply("250", "250-")
	d.send("STARTTLS\r\n")
	d.reply("220", "220-")
}

// imap follows RFC 9051 §6.2.1.
func (d *plainDialog) imap() {
	d.reply("* OK", "")
	d.send("a STARTTLS\r\n")
	d.reply("a OK", "* ")
}

// postgres sends an SSLRequest.
func (d *plainDialog) postgres() {
	d.send("\x00\x00\x00\x08\x04\xd2\x16\x2f")
	answer := d.next()
	d.require(answer != 'N', "the target does not offer TLS")
	d.require(answer == 'S', "answered %q, want 'S'", answer)
}

// ldap follows RFC 4511 §4.14.
func (d *plainDialog) ldap() {
	const sequence, integer, extendedResponse, enumerated = 0x30, 0x02, 0x78, 0x0a
	d.send("\x30\x1d\x02\x01\x01\x77\x18\x80\x16" + "1.3.6.1.4.1.1466.20037")
	message := d.element(sequence)
	message.element(integer)
	code := message.element(extendedResponse).element(enumerated)
	result := code.next()
	d.require(code.err == nil, "the answer is not LDAP")
	d.require(result == 0, "answered with LDAP result code %d", result)
}

// element reads an element of BER and returns a reader of its content. encoding/asn1 would refuse lengths with leading zeros, which BER allows.
func (d *plainDialog) element(tag byte) *plainDialog {
	d.require(d.next() == tag, "the answer is not LDAP")
	size := int64(d.next())
	if digits := size - 0x80; digits >= 0 {
		for size = 0; digits > 0; digits-- {
			size = min(size<<8|int64(d.next()), maxPlainDialog)
		}
	}
	var content strings.Builder
	if d.err == nil {
		_, d.err = io.CopyN(&content, d.in, size)
	}
	return &plainDialog{in: bufio.NewReader(strings.NewReader(content.String())), err: d.err}
}
