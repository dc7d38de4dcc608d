package probe

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/files"
)

// The advice follows the cause. Only a self-signed certificate may be answered with verify: none. For any other cause,
// that setting would hide a fault that the clients see.
const (
	cureSelfSigned   = "trust it with `ca: FILE`, or accept any certificate with `verify: none`"
	curePrivateRoot  = "if the authority is your own, trust it with `ca: FILE`"
	cureMissingChain = "the server must send its intermediate certificate, or the check needs `ca: FILE` for a private authority"
)

// checkChain judges the certificates that a target has sent, leaf first. It returns what is known about them, and a
// finding if the check refuses them. Nil roots are the system's.
func (p *compiledCheck) checkChain(
	sent []*x509.Certificate, known *cachedChain, name string, roots *x509.CertPool, now time.Time,
) (readiness.Certificate, *finding) {
	if len(sent) == 0 {
		return readiness.Certificate{}, new(down(rota.ClassTLS, "tls: the target sent no certificate"))
	}
	leaf := sent[0]
	if p.check.Verify == rota.VerifyNone {
		return readiness.Certificate{}, p.checkCertDays("certificate", leaf.NotAfter, now)
	}
	if p.check.Verify == rota.VerifyCA {
		name = ""
	}
	sent = limitCertificates(sent)
	if err := verify(sent, known, name, roots, now); err != nil {
		seen, f := explainRefusal(err, sent, roots, now)
		return seen, &f
	}
	seen, whose := validityOf(leaf, readiness.CertificateAccepted), "certificate"
	if path := known.verified.Load(); path.to.Before(leaf.NotAfter) {
		seen.NotBefore, seen.NotAfter, whose = path.shortestFrom, path.to, "certificate of its CA"
	}
	bad := p.checkCertDays(whose, seen.NotAfter, now)
	if bad != nil {
		seen.Fault = readiness.CertificateEndsTooSoon
	}
	return seen, bad
}

// checkCertDays returns a finding if a certificate ends sooner than cert_days allows.
func (p *compiledCheck) checkCertDays(whose string, ends, now time.Time) *finding {
	days, left := p.check.CertDays, ends.Sub(now)
	switch {
	case days <= 0 || left >= time.Duration(days)*24*time.Hour:
		return nil
	case left <= 0:
		return new(down(rota.ClassCertificate, "%s expired %s", whose, dateOf(ends)))
	}
	const format = "%s expires %s, in %d days, want at least %d"
	return new(down(rota.ClassCertificate, format, whose, dateOf(ends), int(left.Hours()/24), days))
}

// verify verifies certificates, leaf first. If known was verified lately, only the name is compared. An empty name
// matches any certificate.
func verify(sent []*x509.Certificate, known *cachedChain, name string, roots *x509.CertPool, now time.Time) error {
	if known.isVerified(now) {
		if name == "" {
			return nil
		}
		return sent[0].VerifyHostname(name)
	}
	ways, err := pathsToRoots(sent, name, roots, now)
	if err == nil {
		known.markVerified(ways, now)
	}
	return err
}

// pathsToRoots returns the paths from the first certificate to the roots that are valid at a time.
func pathsToRoots(sent []*x509.Certificate, name string, roots *x509.CertPool, at time.Time) ([][]*x509.Certificate, error) {
	opt := x509.VerifyOptions{Roots: roots, CurrentTime: at, Intermediates: x509.NewCertPool(), DNSName: name}
	for _, c := range sent[1:] {
		opt.Intermediates.AddCert(c)
	}
	return sent[0].Verify(opt)
}

// explainRefusal finds the cause of an error of verify.
func explainRefusal(err error, sent []*x509.Certificate, roots *x509.CertPool, now time.Time) (readiness.Certificate, finding) {
	leaf := sent[0]
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.As(err, new(x509.SystemRootsError)):
		const reason = "certificate: this machine has no trusted roots; install ca-certificates"
		return readiness.Certificate{}, unknown(rota.ClassResource, reason)
	case now.Before(leaf.NotBefore) || now.After(leaf.NotAfter):
		return refuseByTime("certificate", leaf, now)
	case isInvalid && invalid.Reason == x509.Expired && invalid.Cert != nil:
		return refuseByTime("certificate of its CA", invalid.Cert, now)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return explainUnknownAuthority(sent)
	}
	host, wrongName := errors.AsType[x509.HostnameError](err)
	if !wrongName {
		return refuse(leaf, readiness.CertificateInvalid, "certificate invalid: %s", strings.TrimPrefix(err.Error(), "x509: "))
	}
	// crypto/x509 compares the name first. But the right name does not help if nobody trusts the certificate, and the
	// self-signed certificates of devices rarely have the service's name.
	if isSelfSigned(leaf) {
		if _, err := pathsToRoots(sent, "", roots, now); err != nil {
			const format = "certificate is self-signed, and is for %s, not %s"
			return refuse(leaf, readiness.CertificateSelfSigned, format, describeNames(leaf), host.Host)
		}
	}
	return refuse(leaf, readiness.CertificateWrongName, "certificate is for %s, not %s", describeNames(leaf), host.Host)
}

// explainUnknownAuthority tells apart the causes for which crypto/x509 finds no path to the roots.
func explainUnknownAuthority(sent []*x509.Certificate) (readiness.Certificate, finding) {
	leaf := sent[0]
	if isSelfSigned(leaf) {
		return refuse(leaf, readiness.CertificateSelfSigned, "certificate is self-signed; %s", cureSelfSigned)
	}
	cure := cureMissingChain
	if endsInRoot(sent) {
		cure = curePrivateRoot
	}
	return refuse(leaf, readiness.CertificateUnknownIssuer, "certificate is signed by an unknown authority; %s", cure)
}

// endsInRoot reports whether a target has sent all issuers of its certificate, up to a root.
func endsInRoot(sent []*x509.Certificate) bool {
	last := sent[0]
	for range sent { // ends also if two certificates have issued each other
		isIssuer := func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) }
		i := slices.IndexFunc(sent[1:], isIssuer)
		if i < 0 {
			return false
		}
		last = sent[1+i]
	}
	return isSelfSigned(last)
}

// isSelfSigned reports whether a certificate is signed with its own key. Equal names are not enough: a private authority
// may have the same subject as its certificates. Only the names count if the signature has an obsolete algorithm.
func isSelfSigned(c *x509.Certificate) bool {
	if !bytes.Equal(c.RawIssuer, c.RawSubject) {
		return false
	}
	err := c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	return err == nil || errors.As(err, new(x509.InsecureAlgorithmError))
}

// refuseByTime is refuse for a certificate that is not valid now.
func refuseByTime(whose string, c *x509.Certificate, now time.Time) (readiness.Certificate, finding) {
	if now.Before(c.NotBefore) {
		return refuse(c, readiness.CertificateNotYetValid, "%s not valid before %s", whose, dateOf(c.NotBefore))
	}
	return refuse(c, readiness.CertificateExpired, "%s expired %s", whose, dateOf(c.NotAfter))
}

// refuse returns the evidence and the finding for a certificate with a fault.
func refuse(c *x509.Certificate, fault readiness.CertificateFault, format string, args ...any) (readiness.Certificate, finding) {
	return validityOf(c, fault), down(rota.ClassCertificate, format, args...)
}

func validityOf(c *x509.Certificate, fault readiness.CertificateFault) readiness.Certificate {
	return readiness.Certificate{NotBefore: c.NotBefore, NotAfter: c.NotAfter, Fault: fault}
}

func dateOf(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func describeNames(c *x509.Certificate) string {
	names := certNames(c)
	switch {
	case len(names) == 0:
		return "no name"
	case len(names) > 3:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	}
	return strings.Join(names, ", ")
}

// Limits of the certificate cache.
const (
	maxChains = 4096 // chains in one cache
	// How long a verified chain is not verified again. On some systems people change the trusted roots while rota runs.
	verifyInterval = time.Minute
)

// chainCache remembers certificate chains that targets showed in their handshakes. Most targets show the same chain
// each time.
type chainCache struct {
	mu      sync.Mutex
	entries map[chainKey]*cachedChain
}

// chainKey holds everything that a cached result depends on, except the time and the name that the certificate must
// have.
type chainKey struct {
	content         [sha256.Size]byte // of the certificates, as sent
	roots           *x509.CertPool    // never changed after use; nil: the system's
	sni             string
	version, cipher uint16
	certRequested   bool
}

type cachedChain struct {
	facts    *rota.ProbeTLS
	verified atomic.Pointer[verifiedPeriod] // nil: never verified
}

// verifiedPeriod says until when a chain need not be verified again.
type verifiedPeriod struct {
	from, to time.Time // all certificates of one path to the roots are valid between these times
	at       time.Time

	shortestFrom time.Time // NotBefore of the certificate that ends first
}

// lookup returns the entry for the chain of a handshake, and adds one if there is none.
func (x *chainCache) lookup(s *tls.ConnectionState, roots *x509.CertPool, sni string, certRequested bool) *cachedChain {
	key := chainKey{roots: roots, sni: sni, version: s.Version, cipher: s.CipherSuite, certRequested: certRequested}
	h := sha256.New()
	for _, c := range limitCertificates(s.PeerCertificates) {
		h.Write(c.Raw) // DER encodes its own length, so no separator is needed
	}
	h.Sum(key.content[:0])
	x.mu.Lock()
	defer x.mu.Unlock()
	c := x.entries[key]
	if c == nil {
		if x.entries == nil || len(x.entries) >= maxChains {
			x.entries = map[chainKey]*cachedChain{}
		}
		c = &cachedChain{facts: tlsFacts(s, sni, certRequested)}
		x.entries[key] = c
	}
	return c
}

// limitCertificates returns the first certificates that a target sent: the others are ignored.
func limitCertificates(sent []*x509.Certificate) []*x509.Certificate {
	return sent[:min(len(sent), 2*maxChain)]
}

// markVerified stores that the chain leads to the roots by these paths, all of them valid at this time.
func (c *cachedChain) markVerified(ways [][]*x509.Certificate, at time.Time) {
	best := &verifiedPeriod{at: at}
	for _, way := range ways {
		from, to := way[0].NotBefore, way[0].NotAfter
		shortestFrom := from
		for _, x := range way[1:] {
			if x.NotBefore.After(from) {
				from = x.NotBefore
			}
			if x.NotAfter.Before(to) {
				shortestFrom, to = x.NotBefore, x.NotAfter
			}
		}
		if to.After(best.to) {
			best.from, best.to, best.shortestFrom = from, to, shortestFrom
		}
	}
	c.verified.Store(best)
}

// isVerified reports whether the chain need not be verified again.
func (c *cachedChain) isVerified(now time.Time) bool {
	g := c.verified.Load()
	return g != nil && now.Sub(g.at) < verifyInterval && !now.Before(g.from) && !now.After(g.to)
}

// certificateName returns the name that the certificate must have: ServerName, else Host without its port, else the address.
func (p *checkPlan) certificateName(addr netip.Addr) string {
	if p.serverName != "" {
		return p.serverName
	}
	if p.host == "" {
		return addr.WithZone("").String()
	}
	if h, _, err := net.SplitHostPort(p.host); err == nil {
		return h
	}
	if a, err := netip.ParseAddr(trimBrackets(p.host)); err == nil {
		return a.WithZone("").String()
	}
	return p.host
}

func tlsFacts(s *tls.ConnectionState, sni string, certRequested bool) *rota.ProbeTLS {
	f := &rota.ProbeTLS{
		Version: tls.VersionName(s.Version), Cipher: tls.CipherSuiteName(s.CipherSuite), ServerName: sni, ClientCertificate: certRequested,
	}
	for _, c := range s.PeerCertificates[:min(len(s.PeerCertificates), maxChain)] {
		names := certNames(c)
		f.Chain = append(f.Chain, rota.ProbeCertificate{
			Subject: escape([]byte(c.Subject.String()), maxFact), Issuer: escape([]byte(c.Issuer.String()), maxFact),
			Names: names[:min(len(names), maxNames)], NotBefore: c.NotBefore, NotAfter: c.NotAfter,
		})
	}
	return f
}

// certNames returns the names and addresses of a certificate, escaped and shortened.
func certNames(c *x509.Certificate) []string {
	var names []string
	for _, n := range c.DNSNames {
		names = append(names, escape([]byte(n), maxFact))
	}
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// tlsFiles are the client certificate and the trusted authorities of a check, read from its places. Equal checks share
// them. They are parsed again when their content changes.
type tlsFiles struct {
	cert, key, ca []byte           // as read
	certificate   *tls.Certificate // nil: none
	roots         *x509.CertPool   // nil: the prober's
}

// loadTLSFiles reads the places of the check. What cannot be read or used is a failure of this machine.
func (r *run) loadTLSFiles() (*tlsFiles, *finding) {
	c := &r.plan.check
	if c.ClientCert == "" && c.CA == "" {
		return &tlsFiles{}, nil
	}
	keyAt := c.ClientKey
	if keyAt == "" {
		keyAt = c.ClientCert // the certificate's file may also have the key
	}
	var m tlsFiles
	for _, x := range []struct {
		name string
		at   rota.SecretSource
		into *[]byte
	}{{"client_cert", c.ClientCert, &m.cert}, {"client_key", keyAt, &m.key}, {"ca", c.CA, &m.ca}} {
		if x.at == "" {
			continue
		}
		b, err := r.p.secret(x.at)
		if err != nil {
			f := missingLocally("%s: %v", x.name, err)
			return nil, &f
		}
		*x.into = b
	}
	made := r.plan.tlsFiles.Load()
	if made == nil || !bytes.Equal(made.cert, m.cert) || !bytes.Equal(made.key, m.key) || !bytes.Equal(made.ca, m.ca) {
		if f := m.parse(c, keyAt); f != nil {
			return nil, f
		}
		made = &m
		r.plan.tlsFiles.Store(made)
	}
	if f := made.expired(c.ClientCert, time.Now()); f != nil {
		return nil, f
	}
	return made, nil
}

func (m *tlsFiles) parse(c *rota.Check, keyAt rota.SecretSource) *finding {
	refuse := func(format string, args ...any) *finding {
		f := missingLocally(format, args...)
		return &f
	}
	if c.ClientCert != "" {
		pair, err := tls.X509KeyPair(files.DecodePEM(m.cert), files.DecodePEM(m.key))
		if err != nil {
			return refuse("client_cert %s with client_key %s: %s", c.ClientCert, keyAt, strings.TrimPrefix(err.Error(), "tls: "))
		}
		m.certificate = &pair
	}
	if c.CA != "" {
		m.roots = x509.NewCertPool()
		if !m.roots.AppendCertsFromPEM(files.DecodePEM(m.ca)) {
			return refuse("ca %s holds no certificate in PEM", c.CA)
		}
	}
	return nil
}

// expired returns a finding if the client certificate is not valid now, else nil.
func (m *tlsFiles) expired(at rota.SecretSource, now time.Time) *finding {
	if m.certificate == nil {
		return nil
	}
	leaf := m.certificate.Leaf
	var f finding
	switch {
	case now.After(leaf.NotAfter):
		f = missingLocally("client_cert %s expired %s; renew it", at, leaf.NotAfter.UTC().Format(time.DateOnly))
	case now.Before(leaf.NotBefore):
		f = missingLocally("client_cert %s is not valid before %s", at, leaf.NotBefore.UTC().Format(time.DateOnly))
	default:
		return nil
	}
	return &f
}
