package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Groups for the key exchange. All servers that follow RFC 8446 §9.1 support P-256, which takes half the time of X25519
// here. Servers that refuse fastGroups are asked again with allGroups. Post-quantum groups are not offered: a probe has
// no secret to protect for years, and they make handshakes a third slower.
var (
	fastGroups = []tls.CurveID{tls.CurveP256, tls.CurveP384, tls.CurveP521}
	allGroups  = append([]tls.CurveID{tls.X25519}, fastGroups...)
)

// allCiphers are all cipher suites of crypto/tls for TLS 1.2, with RSA key exchange, CBC, 3DES and RC4. The management
// cards of many servers support nothing else. They are offered only with verify: none.
var allCiphers = func() []uint16 {
	var ids []uint16
	for _, c := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		ids = append(ids, c.ID)
	}
	return ids
}()

// allGroupsPeriod is how long all targets of a check are asked with allGroups after one of them needed it.
const allGroupsPeriod = time.Hour

// dialTLS connects and makes a handshake. release removes the deadline and does not close the connection.
func (r *run) dialTLS(ctx context.Context) (c *tls.Conn, release func(), bad *finding) {
	at := r.plan.allGroupsSince.Load()
	groups, tryFast := fastGroups, at == nil || time.Since(*at) >= allGroupsPeriod
	if !tryFast {
		groups = allGroups
	}
	c, release, refused, bad := r.dialTLSWith(ctx, groups)
	if !refused || !tryFast {
		return c, release, bad
	}
	if c, release, _, bad = r.dialTLSWith(ctx, allGroups); bad == nil {
		now := time.Now()
		r.plan.allGroupsSince.Store(&now)
	}
	return c, release, bad
}

// dialTLSWith is dialTLS with the given groups. refused is true if the target may accept other groups.
func (r *run) dialTLSWith(ctx context.Context, groups []tls.CurveID) (c *tls.Conn, release func(), refused bool, bad *finding) {
	raw, release, err := r.connect(ctx)
	if err != nil {
		f := r.classifyConnect(ctx, err)
		return nil, nil, false, &f
	}
	defer func() {
		if c == nil {
			release()
		}
	}()
	c, refused, bad = r.handshake(ctx, raw, groups)
	return c, release, refused, bad
}

// handshake makes a TLS handshake over raw and checks the certificate before any data is sent. If it fails it closes
// raw. refused is true if the target may accept other groups.
func (r *run) handshake(ctx context.Context, raw net.Conn, groups []tls.CurveID) (c *tls.Conn, refused bool, bad *finding) {
	defer func() {
		if c == nil { // also after a panic
			_ = raw.Close()
		}
	}()
	if bad := startTLS(ctx, r, raw); bad != nil {
		return nil, false, bad
	}
	if r.loop == nil {
		return r.doHandshake(ctx, raw, groups)
	}
	if err := r.loop.offloadConn(raw, func() { c, refused, bad = r.doHandshake(ctx, raw, groups) }); err != nil {
		f := r.classify(ctx, "tls", err)
		return nil, false, &f
	}
	return c, refused, bad
}

// doHandshake does the work of handshake, which takes too long for the event loop.
func (r *run) doHandshake(ctx context.Context, raw net.Conn, groups []tls.CurveID) (c *tls.Conn, refused bool, bad *finding) {
	own, bad := r.loadTLSFiles()
	if bad != nil {
		return nil, false, bad
	}
	done := r.begin("tls")
	conn, kept := &handshakeConn{Conn: raw, buffering: true}, r.mayKeepConn()
	conf := &tls.Config{
		// The chain is checked below, after the handshake and before data is sent. So the trace shows the certificates
		// even if they are not trusted, and each error gets its own reason.
		InsecureSkipVerify: true,
		MinVersion:         tls.VersionTLS12,
		CurvePreferences:   groups,
		Renegotiation:      renegotiation(r.declines),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if conn.buffering || !kept { // a kept connection may be renegotiated when r belongs to another probe
				r.certRequested, r.certSent = true, own.certificate != nil
			}
			return cmp.Or(own.certificate, &tls.Certificate{}), nil
		},
	}
	if r.plan.check.Verify == rota.VerifyNone {
		conf.CipherSuites = allCiphers
	}
	name := r.plan.certificateName(r.addr)
	if _, err := netip.ParseAddr(name); err != nil {
		conf.ServerName = name // RFC 6066 §3: an address is not sent
	}
	if p := r.plan.alpnProtocol(); p != "" {
		conf.NextProtos = []string{p}
	}
	defer func() {
		if bad != nil {
			_ = conn.flush() // sends the alert that crypto/tls has written
		}
	}()
	c = tls.Client(conn, conf)
	err := c.Handshake() // has the deadline of raw
	conn.buffering = false
	if err != nil {
		done("failed")
		f := r.classify(ctx, "tls", err)
		code, _, _ := alertOf(err)
		return nil, !r.certRequested && (code == alertHandshakeFailure || code == alertInsufficientSecurity), &f
	}
	state := c.ConnectionState()
	roots := cmp.Or(own.roots, r.p.roots.pool.Load())
	known := r.p.chains.lookup(&state, roots, conf.ServerName, r.certRequested)
	r.trace.TLS = known.facts
	done(known.facts.Version + " " + known.facts.Cipher)
	r.trace.certificate, bad = r.plan.checkChain(state.PeerCertificates, known, name, roots, time.Now())
	if bad != nil {
		if own.roots == nil && mayLackRoot(&r.plan.check, r.trace.certificate.Fault) {
			r.p.roots.noteRefusal(time.Now())
		}
		return nil, false, bad
	}
	if p := r.plan.alpnProtocol(); p == "h2" && state.NegotiatedProtocol != p { // RFC 9113 §3.2 requires ALPN for HTTP/2
		f := down(rota.ClassTLS, "tls: the target does not offer %s", p)
		return nil, false, &f
	}
	return c, false, nil
}

// handshakeConn collects what the handshake writes and sends it before the next read. So the last part of the handshake
// is sent in one packet with the request.
type handshakeConn struct {
	net.Conn
	buffering bool // Write only collects
	buffered  []byte
}

// Write collects b during the handshake. After it, b is sent together with what was collected.
func (c *handshakeConn) Write(b []byte) (int, error) {
	if c.buffering {
		c.buffered = append(c.buffered, b...)
		return len(b), nil
	}
	if c.buffered != nil {
		c.buffered = append(c.buffered, b...)
		if err := c.flush(); err != nil {
			return 0, err
		}
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// Read first sends what was collected.
func (c *handshakeConn) Read(b []byte) (int, error) {
	if err := c.flush(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *handshakeConn) flush() error {
	if c.buffered == nil {
		return nil
	}
	held := c.buffered
	c.buffered = nil
	_, err := c.Conn.Write(held)
	return err
}

// alpnProtocol returns the protocol to offer by ALPN (RFC 7301); empty: none.
func (p *compiledCheck) alpnProtocol() string {
	switch c := &p.check; {
	case c.Kind == rota.KindGRPC, c.HTTP2:
		return "h2"
	case c.Kind == rota.KindHTTPS:
		return "http/1.1"
	}
	return ""
}

// With TLS 1.2, IIS and Apache renegotiate for paths that accept client certificates, and answer afterwards. crypto/tls requires the same certificate of
// the server then. Other servers ask for the handshake and answer without waiting (RFC 5246 §6.2.1), which crypto/tls cannot read. They get the request
// again, over a connection that declines.

func renegotiation(declines bool) tls.RenegotiationSupport {
	if declines {
		return tls.RenegotiateNever
	}
	return tls.RenegotiateOnceAsClient
}

// decliningConn reads on after its alert no_renegotiation, which is only a warning (RFC 5246 §7.2.2).
type decliningConn struct{ net.Conn }

func (c decliningConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == 0 && sentAlert(err, alertNoRenegotiation) {
		return c.Conn.Read(b)
	}
	return n, err
}

// sentAlert reports whether err says that our side has sent this alert.
func sentAlert(err error, alert uint64) bool {
	code, _, ok := alertBy("local error", err)
	return ok && code == alert
}
