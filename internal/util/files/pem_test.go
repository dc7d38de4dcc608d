package files

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestHandshakeWithFilesFromWindows(t *testing.T) {
	model := httptest.NewTLSServer(nil) // only for its certificate
	model.Close()
	key, err := x509.MarshalPKCS8PrivateKey(model.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, form := range map[string]encoding.Encoding{
		"plain": unicode.UTF8, "mark": unicode.UTF8BOM, "UTF-16": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			save := func(kind string, der []byte) string {
				text := strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})), "\n", "\r\n")
				content, _ := form.NewEncoder().Bytes([]byte(text))
				path := filepath.Join(t.TempDir(), "file.pem")
				if err := os.WriteFile(path, content, 0o600); err != nil {
					t.Fatal(err)
				}
				return path
			}
			certFile := save("CERTIFICATE", model.Certificate().Raw)
			pair, err := KeyPair(certFile, save("PRIVATE KEY", key), nil).Get()
			if err != nil {
				t.Fatal(err)
			}
			roots, err := ReadCAs(certFile)
			if err != nil {
				t.Fatal(err)
			}
			server := httptest.NewUnstartedServer(nil)
			server.TLS = &tls.Config{Certificates: []tls.Certificate{*pair}}
			server.StartTLS()
			defer server.Close()
			conn, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{RootCAs: roots})
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.Close()
		})
	}
}

func TestBundleThatWasJoinedWithCat(t *testing.T) {
	model := httptest.NewTLSServer(nil) // only for its certificate
	model.Close()
	whole := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: model.Certificate().Raw}))
	cut, second := strings.TrimSpace(whole), 1+strings.Count(whole, "\n")
	for name, c := range map[string]struct {
		text       string
		read       int
		unreadable []int
	}{
		"plain":            {whole + whole, 2, nil},
		"no final newline": {cut + cut + cut, 3, nil},
		"byte order mark":  {whole + byteOrderMark + whole, 2, nil},
		"both":             {byteOrderMark + cut + byteOrderMark + cut, 2, nil},
		"commented out":    {whole + "#" + whole, 1, nil},
		"after a comment":  {whole + "# the end" + whole, 1, []int{second}},
		"in a comment":     {"# Paste from -----BEGIN CERTIFICATE----- on.\n" + whole, 1, nil},
		"indented":         {whole + " " + whole, 1, []int{second}},
		"cut off":          {whole + whole[:200] + "\n" + whole, 2, []int{second}},
		"damaged":          {cut + strings.Replace(whole, "\nMI", "\nM", 1), 1, []int{second - 1}},
	} {
		read := 0
		for block, rest := pem.Decode(DecodePEM([]byte(c.text))); block != nil; block, rest = pem.Decode(rest) {
			read++
		}
		if unreadable := UnreadableCertificates([]byte(c.text)); read != c.read || !slices.Equal(unreadable, c.unreadable) {
			t.Errorf("%s: %d are read, and those on the lines %v are not", name, read, unreadable)
		}
	}
}
