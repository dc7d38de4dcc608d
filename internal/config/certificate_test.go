package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestPEMFilesAsPeopleSaveThem(t *testing.T) {
	const text = "cluster: {election: raft, tls: {cert: node.crt, key: node.key, ca: ca.crt}, nodes: [fra1]}\nnode: {name: ams1}\n"
	for change, want := range map[string]string{
		"0\x82\x01\x00":                         "is DER or PKCS #12",
		strings.ReplaceAll(certPEM, "\n", "\r"): "carriage return alone",
		"-----BEGIN ENCRYPTED PRIVATE KEY-----": "has a password",
	} {
		if got := said(problems(t, text, certificates, tree{"/etc/rota/ca.crt": change})); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	parse(t, text, certificates, tree{"/etc/rota/ca.crt": strings.ReplaceAll(certPEM, "\n", "\r\n")})
}

func TestUnreadableCertificateInABundleIsWarnedOf(t *testing.T) {
	bundle := tree{"/etc/rota/ca.crt": "\n" + certPEM + strings.Replace(certPEM, "\nMI", "\nM", 1)}
	want := fmt.Sprintf("/etc/rota/ca.crt: the certificate on line %d cannot be read", 2+strings.Count(certPEM, "\n"))
	for _, text := range []string{
		"checks: {web: {type: https, ca: ca.crt}}",
		`notify: [{type: webhook, url: "https://example.org/", ca: ca.crt}]`,
	} {
		if got := said(parse(t, text, bundle).Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}
