package files

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"

	"github.com/rota-dns/rota/internal/util/textfile"
)

// maxPEM limits a file with certificates, in bytes. The authorities of a whole operating system take about 200 KiB.
const maxPEM = 16 << 20

// ReadCAs reads the certificates of authorities from a PEM file.
func ReadCAs(path string) (*x509.CertPool, error) {
	content, err := Read(path, maxPEM)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(DecodePEM(content)) {
		return nil, fmt.Errorf("%s holds no certificate in PEM", path)
	}
	return pool, nil
}

// ReadKeyPair reads a certificate and its key from PEM files.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := Read(certFile, maxPEM)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyFile, maxPEM)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(DecodePEM(cert), DecodePEM(key))
}

const byteOrderMark = "\ufeff"

// DecodePEM returns the content of a PEM file as encoding/pem needs it. If files were joined with cat, a block can begin
// after a byte order mark, or on the last line of the previous block. encoding/pem skips such blocks in silence.
func DecodePEM(content []byte) []byte {
	text := strings.ReplaceAll(textfile.Decode(string(content)), byteOrderMark, "")
	return []byte(strings.ReplaceAll(text, "----------BEGIN ", "-----\n-----BEGIN "))
}

// certificateStart matches the first line of a certificate, and what precedes it there.
var certificateStart = regexp.MustCompile(`([^\n]*?)(-----BEGIN [A-Z0-9 ]*CERTIFICATE-----)[ \t\r]*\n`)

// UnreadableCertificates returns the lines on which certificates begin that ReadCAs leaves out. A certificate after
// a lone # is commented out.
func UnreadableCertificates(content []byte) (lines []int) {
	text := strings.ReplaceAll(textfile.Decode(string(content)), byteOrderMark, "")
	line, counted := 1, 0
	starts := certificateStart.FindAllStringSubmatchIndex(text, -1)
	for i, m := range starts {
		before, start, end := text[m[2]:m[3]], m[4], len(text)
		if i+1 < len(starts) {
			end = starts[i+1][4]
		}
		line, counted = line+strings.Count(text[counted:start], "\n"), start
		isInPlace := before == "" || strings.HasSuffix(before, "-----")
		isRead := isInPlace && x509.NewCertPool().AppendCertsFromPEM(DecodePEM([]byte(text[start:end])))
		isComment := strings.TrimSpace(before) == "#"
		if !isRead && !isComment {
			lines = append(lines, line)
		}
	}
	return lines
}
