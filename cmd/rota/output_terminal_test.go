package main

import (
	"bytes"
	"encoding/json"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// printed runs a command line on a terminal with a number of columns, or into a pipe if that number is 0.
type printed func(columns int, line string) (text string, code int)

// printingNode starts an API with the state of night, some publishers, and a signed zone.
func printingNode(t *testing.T) printed {
	t.Helper()
	o, f := nightOptions()
	withPublishers(&o, f, t.TempDir())
	o.Probes = remembered
	o.Config = func() iter.Seq[[]byte] { return slices.Values([][]byte{[]byte(longSettings)}) }
	h, a := apiFor(t, o, auth.RoleAdmin)
	key := api.ZoneKeyView{Wanted: true, DS: "18902 13 2 " + strings.Repeat("AB", 32), DNSKEY: "257 3 13 " + strings.Repeat("Ps", 44)}
	signed := api.List[api.SignedZoneView]{Items: []api.SignedZoneView{{Zone: "example.org", Keys: []api.ZoneKeyView{key}}}}
	mux := http.NewServeMux()
	mux.Handle("/", h)
	mux.HandleFunc(dnssecPath, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(signed) })
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	return func(columns int, line string) (string, int) {
		var out bytes.Buffer
		a.out, a.err, a.terminal = &out, &out, columns > 0
		a.screen, a.errScreen = view.Screen{Width: columns, Height: 24}, view.Screen{Width: columns}
		code := a.main(t.Context(), append(strings.Fields(line), "--addr="+srv.URL))
		return out.String(), code
	}
}

const longSettings = "services:\n  www.example.org: {endpoints: [192.0.2.10, 192.0.2.11], check: \"http://{}/\", labels: {owner: a@example.org}}\n"

var wordOrCommand = regexp.MustCompile("^ *(\\S+|\\(?`[^`]*`\\S*|(next|to end it): rota [^;]*)$")

func TestCommandsFitTheTerminal(t *testing.T) {
	t.Parallel()
	run := printingNode(t)
	const reason = "the-disk-is-replaced-by-the-vendor-on-monday"
	lines := []string{
		"drain www.example.org/192.0.2.10 --reason " + reason, "maint one.example.org --reason x", "failback www.example.org --dry-run",
		"status", "status -v", "status www.example.org", "status 192.0.2.11", "status nowhere.example.org",
		"explain www.example.org", "explain www.example.org -v", "explain www.example.org --client 192.0.2.7", "explain 192.0.2.10",
		"check www.example.org --last -v", "get incidents www.example.org", "get changes --held",
		"plan", "records", "records -o wide", "drift", "apply bind --force --reason x --dry-run", "import example.net --from them --dry-run",
		"release example.org --dry-run", "freeze --dry-run", "reload", "reload --dry-run", "dnssec status",
		"cluster status", "cluster status -o wide", "cluster verify", "cluster token", "cluster tokens", "cluster rotate-ca --detach",
	}
	for _, r := range resources() {
		lines = append(lines, "get "+r.name, "get "+r.name+" -o wide")
	}
	for _, line := range lines {
		for _, columns := range []int{60, 80, 120} {
			text, code := run(columns, line)
			if text == "" || code == exitcode.Usage && line != "explain 192.0.2.10" {
				t.Errorf("rota %s was not tried: exit code %d\n%s", line, code, text)
			}
			for shown := range strings.SplitSeq(text, "\n") {
				if utf8.RuneCountInString(shown) > columns && !wordOrCommand.MatchString(shown) {
					t.Errorf("rota %s does not fit %d columns:\n%s", line, columns, shown)
				}
			}
		}
	}
}

func TestNarrowTablesDropOnlyMinorColumns(t *testing.T) {
	t.Parallel()
	run := printingNode(t)
	table, _ := run(80, "get endpoints")
	if strings.Contains(table, "STREAK") || !regexp.MustCompile(`(?m)^www.example.org  192.0.2.11 +DOWN`).MatchString(table) {
		t.Errorf("got\n%s", table)
	}
	piped, _ := run(0, "get endpoints -o wide")
	wide, _ := run(80, "get endpoints -o wide")
	for word := range strings.FieldsSeq(piped) {
		if !strings.Contains(wide, word) {
			t.Errorf("-o wide lacks %q:\n%s", word, wide)
		}
	}
}

func TestTextThatPeopleCopyIsNotWrapped(t *testing.T) {
	t.Parallel()
	run, dir := printingNode(t), t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	dig := "dig example.org TXT @" + serverOfLongText(t)
	diff := "fmt --diff " + file("spaces.yaml", strings.ReplaceAll(longSettings, ", ", ",   "))
	validate := "validate " + file("wrong.yaml", strings.ReplaceAll(longSettings, "labels", "lables"))
	const columns = 40
	for line, copied := range map[string]string{ // the expression finds the text in the output for a pipe
		"dnssec ds":             `.* IN DS .*`,
		"dnssec ds --dnskey":    `.* IN DNSKEY .*`,
		"config show --running": `  www.example.org: .*`,
		"status --nagios":       `.* \| ok=.*`,
		"get checks -o name":    `(?s).+`,
		"get services -o yaml":  `(?s).+`,
		dig:                     `.* IN TXT .*`,
		diff:                    `-  www.*\n\+  www.*`,
		validate:                ` +2 \| .*\n +\| +\^+`,
	} {
		piped, _ := run(0, line)
		want := regexp.MustCompile(copied).FindString(piped)
		if got, _ := run(columns, line); len(want) <= columns || !strings.Contains(got, want) {
			t.Errorf("rota %s prints\n%s\nwant %s of\n%s", line, got, copied, piped)
		}
	}
}

// serverOfLongText returns the address of a name server that answers with a long TXT record.
func serverOfLongText(t *testing.T) string {
	t.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		r := new(dns.Msg).SetReply(q)
		head := dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}
		r.Answer = []dns.RR{&dns.TXT{Hdr: head, Txt: []string{"v=spf1 ip4:192.0.2.10 ip4:192.0.2.11 -all"}}}
		_ = w.WriteMsg(r)
	})
	go func() { _ = dns.ActivateAndServe(nil, conn, answer) }()
	return conn.LocalAddr().String()
}
