package rest

import "testing"

func TestCanonicalSRVAndHTTPS(t *testing.T) {
	for _, c := range []struct{ kind, text, want string }{
		{"SRV", "1  02 5060 A.Example.Test", "1 2 5060 a.example.test."},
		{"SRV", "0 0 0 .", "0 0 0 ."},
		{"HTTPS", "1 . ", "1 ."},
		{"HTTPS", `1 . port="8443" alpn="h3,h2"`, "1 . alpn=h3,h2 port=8443"},
		{"HTTPS", "1 . ipv6hint=2001:DB8::10,2001:db8:0::9 ipv4hint=192.0.2.10,192.0.2.9", "1 . ipv4hint=192.0.2.9,192.0.2.10 ipv6hint=2001:db8::9,2001:db8::10"},
		{"TYPE65", `\# 10 00010000010003026832`, "1 . alpn=h2"},
		{"HTTPS", `2 cdn.example.net key700="a (b)" no-default-alpn="" alpn=h3`, `2 cdn.example.net. alpn=h3 no-default-alpn key700="a\ (b)"`},
		{"HTTPS", "1 . ipv4hint=auto", "1 . ipv4hint=auto"}, // of PowerDNS
	} {
		for _, text := range []string{c.text, c.want} {
			if e := NewRecord("www.example.test.", c.kind, 30, text); e.Data != c.want || e.Locked != "" {
				t.Errorf("%s %s is read as %+v, want %s", c.kind, text, e, c.want)
			}
		}
	}
}
