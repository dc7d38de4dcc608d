package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/textfile"
)

// autoTLS has rota make a listener's certificate.
const autoTLS = "auto"

// certificateKeys are the files of a listener's certificate. authority is that of the other side, if it has one.
func certificateKeys[T any](cert, key func(*T) *string, authority ...field) []field {
	return append([]field{
		{key: "cert", doc: "PEM file of the certificate chain.", shape: pathname, bind: toPath(cert)},
		{key: "key", doc: "PEM file of the private key.", shape: pathname, bind: toSecretPath(key)},
	}, authority...)
}

// certificateUse says what files of certificates are for.
type certificateUse struct {
	what    string // in messages
	private bool   // nobody but its owner may read the private key; else who can is warned of
}

// checkCertificate judges the files that a listener's TLS is made of, and reports whether they are given. None of them and nothing else than all of them
// are right. fields are those of certificateKeys.
func checkCertificate(in *input, n *syntax.Node, fields []field, use certificateUse) bool {
	var keys []string
	for _, f := range fields {
		keys = append(keys, f.key)
	}
	if !slices.ContainsFunc(keys, n.Has) {
		return false
	}
	if slices.ContainsFunc(keys, func(k string) bool { return !n.Has(k) }) {
		in.Fail(n.At, "", "%s: tls needs %s and %s", use.what, strings.Join(keys[:len(keys)-1], ", "), keys[len(keys)-1])
		return false
	}
	if !in.o.NoSecrets {
		for _, authority := range keys[2:] {
			checkAuthority(in, n.Get(authority))
		}
		checkKeyPair(in, n.Get(keys[0]), n.Get(keys[1]), use.private)
	}
	return true
}

// checkKeyPair makes sure of the files of a certificate and its private key. private: nobody but its owner may read the key.
func checkKeyPair(in *input, cert, key *syntax.Node, private bool) {
	if cert == nil || key == nil {
		return
	}
	certFile, keyFile := cert.At.Path(cert.Text), in.o.secretFile(key.At.Path(key.Text))
	certPEM, _, err1 := readPEM(in, certFile)
	keyPEM, others, err2 := readPEM(in, keyFile)
	if err1 != nil {
		unusableCertificate(in, cert.At, "", "certificate %s: %v", certFile, err1)
	}
	if err2 != nil {
		unusableCertificate(in, key.At, in.o.credentialHint(keyFile, `"${CREDENTIALS_DIRECTORY}/%s"`, err2), "private key %s: %v", keyFile, err2)
	}
	if err2 == nil {
		in.checkUnitReads(key.At, keyFile, others, false)
	}
	if err1 != nil || err2 != nil {
		return
	}
	switch {
	case private && others != 0:
		unusableCertificate(in, key.At, "chmod 600; a Secret in Kubernetes: defaultMode: 0400", "private key %s: others than its owner may read or write it", keyFile)
	case others&forAll != 0:
		in.warnWorldReadable(key.At, keyFile)
	}
	if _, err := tls.X509KeyPair(files.DecodePEM(certPEM), files.DecodePEM(keyPEM)); err != nil {
		unusableCertificate(in, cert.At, "", "certificate %s and key %s cannot be used: %s", certFile, keyFile, strings.TrimPrefix(err.Error(), "tls: "))
	}
}

// checkAuthority makes sure of a file with the certificates of an authority.
func checkAuthority(in *input, n *syntax.Node) {
	if n == nil {
		return
	}
	path := n.At.Path(n.Text)
	text, _, err := readPEM(in, path)
	switch {
	case err != nil:
		unusableCertificate(in, n.At, "", "certificate of the CA %s: %v", path, err)
	case !x509.NewCertPool().AppendCertsFromPEM(files.DecodePEM(text)):
		unusableCertificate(in, n.At, "", "%s holds no certificate in PEM", path)
	default:
		in.warnOfUnreadableCAs(n.At, path, text)
	}
}

// warnOfUnreadableCAs names the first certificate that rota leaves out of a bundle.
func (in *input) warnOfUnreadableCAs(at syntax.Place, file string, text []byte) {
	if lines := files.UnreadableCertificates(text); len(lines) > 0 {
		in.Warn(at, "write the certificate again with `openssl x509`, or remove it",
			"%s: the certificate on line %d cannot be read, so rota does not trust it (%s in all)",
			file, lines[0], humanize.Count(len(lines), "unreadable certificate"))
	}
}

// unusableCertificate notes that a file of a certificate cannot be used. A node that runs answers without it, and takes it into use when it is right.
func unusableCertificate(in *input, at syntax.Place, hint, format string, args ...any) {
	if in.o.Runs {
		in.Warn(at, hint, format, args...)
		return
	}
	in.Fail(at, hint, format, args...)
}

// readPEM reads a file of certificates or a private key. Its error names the cause if the file has another format.
func readPEM(in *input, path string) ([]byte, fs.FileMode, error) {
	raw, others, err := in.Open(path, maxPEM)
	text := []byte(textfile.Decode(raw))
	if err == nil {
		err = notPEM(text)
	}
	return text, others, err
}

func notPEM(text []byte) error {
	switch {
	case bytes.HasPrefix(text, []byte{0x30, 0x80}), bytes.HasPrefix(text, []byte{0x30, 0x81}), bytes.HasPrefix(text, []byte{0x30, 0x82}):
		return errors.New("is DER or PKCS #12, and not PEM; convert it with openssl")
	case bytes.Contains(text, []byte("ENCRYPTED")):
		return errors.New("has a password, which nobody could enter; store the key without one: openssl pkey -in FILE -out NEW")
	case bytes.ContainsRune(text, '\r') && !bytes.ContainsRune(text, '\n'):
		return errors.New("has lines that end with a carriage return alone; save it with the line ends of Unix")
	}
	return nil
}
