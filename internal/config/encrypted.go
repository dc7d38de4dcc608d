package config

import (
	"errors"
	"fmt"
	"net/mail"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Encrypted is a listener for DNS over TLS (RFC 7858) or HTTPS (RFC 8484).
type Encrypted struct {
	Listen            []string // host:port
	CertFile, KeyFile string   // PEM, both or none; none: rota makes a certificate
	Path              string   // only with HTTPS
}

var encryptedTLSKeys = certificateKeys(func(e *Encrypted) *string { return &e.CertFile }, func(e *Encrypted) *string { return &e.KeyFile })

var dohPathKey = field{
	key: "path", doc: "Default: /dns-query.", bind: to(func(e *Encrypted) any { return &e.Path }),
	shape: scalar{want: "a path", json: "string", parse: func(s string) error {
		if strings.ContainsAny(s, "{}?%") {
			return fmt.Errorf("%q: want a plain path such as /dns-query", short(s))
		}
		return parsePath(s)
	}},
}

// encryptedKey returns dns.dot or dns.doh.
func encryptedKey(key, doc string, defaults Encrypted, of func(*DNS) **Encrypted) field {
	keys := append([]field{{
		key: "listen", doc: fmt.Sprintf("Default: %q.", defaults.Listen[0]), shape: list{of: listen, single: true, least: 1},
		bind: by(func(s *scope, n *syntax.Node, e *Encrypted) { e.Listen = dnsListen(s.Report, n) }, func(e *Encrypted) any { return e.Listen }),
	}}, encryptedTLSKeys...)
	if defaults.Path != "" {
		keys = append(keys, dohPathKey)
	}
	like := fmt.Sprintf("{listen: %q}", defaults.Listen[0])
	return field{key: key, doc: doc + " Without cert and key, rota makes a certificate.", shape: object{fields: keys, like: like}, bind: by(func(s *scope, n *syntax.Node, d *DNS) {
		if !turnsOn(s.Report, n, key, like) {
			return
		}
		e := defaults
		checkCertificate(s.input, n, encryptedTLSKeys, certificateUse{what: "dns: " + key})
		s.readMap(keys, n, &e)
		taken := d.Listen
		if d.DoT != nil {
			taken = slices.Concat(taken, d.DoT.Listen)
		}
		for _, at := range e.Listen {
			if slices.ContainsFunc(taken, func(other string) bool { return sameSocket(at, other) }) {
				s.Fail(n.At, "use another port", "dns: %s: another listener of the name server has %s", key, at)
			}
		}
		*of(d) = &e
	}, func(d *DNS) any { return mapOf().write(keys, *of(d)) })}
}

// sameSocket reports whether two listeners need the same socket.
func sameSocket(a, b string) bool {
	hostA, portA, _ := splitHostPort(a)
	hostB, portB, _ := splitHostPort(b)
	return portA == portB && portA != "0" && (hostA == hostB || hostA == "" || hostB == "")
}

// ACME says where the API's certificate comes from (RFC 8555). rota's own name server answers the challenges.
type ACME struct {
	Email     string      // may be empty
	Names     []rota.Name // at least one, each in a zone of DNS
	Directory string      // URL
	CAFile    string      // PEM, to verify the server of Directory; empty: the system's roots
}

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

var acmeKeys = []field{
	{
		key: "names", doc: "Of the certificate. Each is in one of dns.zones, and may begin with \"*.\".", must: true,
		shape: list{single: true, least: 1, most: maxCertificateNames, of: scalar{want: "a host name", json: "string", parse: func(s string) error {
			_, err := parseHost(strings.TrimPrefix(s, "*."))
			return err
		}}},
		bind: by(func(_ *scope, n *syntax.Node, a *ACME) {
			for _, e := range elements(n) {
				if name := nameOr(e, ""); !slices.Contains(a.Names, name) {
					a.Names = append(a.Names, name)
				}
			}
		}, func(a *ACME) any { return a.Names }),
	},
	{key: "email", doc: "Contact of the account.", bind: to(func(a *ACME) any { return &a.Email }), shape: scalar{want: "a mail address", json: "string", parse: func(s string) error {
		if a, err := mail.ParseAddress(s); err != nil || a.Address != s {
			return fmt.Errorf("%q: want a mail address such as ops@example.org", short(s))
		}
		return nil
	}}},
	{key: "directory", doc: "URL of the CA. Default: Let's Encrypt.", bind: to(func(a *ACME) any { return &a.Directory }), shape: scalar{want: "a URL", json: "string", parse: func(s string) error {
		if !strings.HasPrefix(s, "https://") {
			return errors.New("want a URL that begins with https:// (RFC 8555 §6.1)")
		}
		return parseURL(s)
	}}},
	{key: "ca", doc: "PEM file to verify the server of directory. Default: the system's roots.", shape: pathname, bind: toPath(func(a *ACME) *string { return &a.CAFile })},
	{key: "challenge", doc: "Only dns-01.", shape: word("dns-01")},
}

// readACME reads the key acme of api.tls.
func readACME(in *input, tls *syntax.Node) *ACME {
	n, a := tls.Get("acme"), &ACME{Directory: letsEncrypt}
	if tls.Has("cert") || tls.Has("key") {
		in.Fail(tls.At, "remove one of them", "api: tls has both acme and the files of a certificate")
	}
	if !in.o.NoSecrets {
		checkAuthority(in, n.Get("ca"))
	}
	in.readMap(acmeKeys, n, a)
	return a
}

// acmeNames refuses names whose challenges rota cannot answer.
func (x *crossChecker) acmeNames(names *syntax.Node) {
	for _, e := range elements(names) {
		if _, own := x.zones.holding(nameOr(e, ".")); !own {
			x.Fail(e.At, "use a name in one of dns.zones, or write tls: {cert: FILE, key: FILE}", "api: tls: acme: rota does not answer for %s, so it cannot answer its challenge", short(e.Text))
		}
	}
}
