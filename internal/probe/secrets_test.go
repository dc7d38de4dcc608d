package probe

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

// Secrets from places are sent like values in the check. Neither trace nor reason contains them, even if the target
// returns them.
func TestSecretsFromPlaces(t *testing.T) {
	o := Options{Secret: places(map[rota.SecretSource]string{
		"file:/path": "/hushes/in?token=hushes1\n", "file:/key": " hushes2\r\n", "file:/data": "{\"pw\":\"hushes3\"}\n", "file:/login": "AUTH hushes4\r\n",
		"file:/blank": "\n", "file:/two": "hushes\nhushes", "file:/long": strings.Repeat("hushes", 1000),
	})}
	for name, c := range map[string]struct {
		check  rota.Check
		answer string
		want   string // in the request
		as     string // status and class
	}{
		"path":   {rota.Check{Kind: rota.KindHTTP, PathFrom: "file:/path"}, "HTTP/1.1 302 /hushes/in?token=hushes1\r\nLocation: http://a/?hushes1\r\n\r\n", "GET /hushes/in?token=hushes1 HTTP/1.1\r\n", "up ok: status 302"},
		"header": {rota.Check{Kind: rota.KindHTTP, Header: []rota.Header{{Name: "X-Site", From: "file:/key"}}}, "HTTP/1.1 200 hushes2\r\n\r\n", "\r\nX-Site: hushes2\r\n", "up ok: status 200"},
		"data": {
			rota.Check{Kind: rota.KindHTTP, Method: "POST", DataFrom: "file:/data"},
			"HTTP/1.1 200 OK\r\nX: {\"pw\":\"hushes3\"}\r\n\r\n", "\r\n\r\n{\"pw\":\"hushes3\"}",
			"up ok: status 200",
		},
		"exporter": {rota.Check{Kind: rota.KindNodeExporter, PathFrom: "file:/path", NoPing: true, OnError: rota.Down, Rules: []rule.Rule{{Name: "load1", Want: "< 1"}}}, "HTTP/1.1 500 OK\r\n\r\n", "GET /hushes/in?token=hushes1 HTTP/1.1\r\n", "down exporter: exporter: status 500, want 200"},
	} {
		seen := make(chan string, 10)
		tr := expect(t, o, serve(t, func(conn net.Conn) {
			b := make([]byte, 4<<10)
			n, _ := io.ReadAtLeast(conn, b, len(c.want)) // a request is sent with one write
			seen <- string(b[:n])
			_, _ = io.WriteString(conn, c.answer)
		}), c.check, c.as)
		if got := <-seen; !strings.Contains(got, c.want) {
			t.Errorf("%s: request %q", name, got)
		}
		if shown := fmt.Sprintf("%+v", tr); strings.Contains(shown, "hushes") {
			t.Errorf("%s: shown in %s", name, shown)
		}
	}
	said := serve(t, func(conn net.Conn) {
		line, _ := bufio.NewReader(conn).ReadString('\n')
		_, _ = io.WriteString(conn, "up # "+line)
	})
	for _, kind := range []rota.Kind{rota.KindTCP, rota.KindAgentCheck} {
		check := rota.Check{Kind: kind, SendFrom: "file:/login", Expect: "^up # AUTH"}
		if tr := expect(t, o, said, check, map[rota.Kind]string{rota.KindTCP: "up ok: answer matches", rota.KindAgentCheck: "up ok: agent says up: ***"}[kind]); strings.Contains(fmt.Sprintf("%+v", tr), "hushes") || tr.Sent != "*** (14 bytes)" {
			t.Errorf("%s: shown in %+v", kind, tr)
		}
	}
	for want, check := range map[string]rota.Check{
		"path: file:/key is not a path: want one line such as /health?token=…, with %20 for a blank": {PathFrom: "file:/key"},
		"header X: file:/two has a control character; a header field is one line":                    {Header: []rota.Header{{Name: "X", From: "file:/two"}}},
		"data: file:/blank is empty":                              {Method: "POST", DataFrom: "file:/blank"},
		"data: file:/long is longer than 4096 bytes":              {Method: "POST", DataFrom: "file:/long"},
		"path: this machine's own configuration does not name it": {PathFrom: "file:/other"},
	} {
		check.Kind = rota.KindHTTP
		expect(t, o, said, check, "unknown permission: "+want)
	}
}
