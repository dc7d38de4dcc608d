//go:build linux

package answers

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/miekg/dns"
)

// question is a kind of query that resolvers send.
type question struct {
	title string
	name  string // in example.org; # stands for the number of a service
	qtype uint16
}

var questions = []question{
	{"A", "name#.", dns.TypeA},
	{"AAAA", "name#.", dns.TypeAAAA},
	{"HTTPS", "name#.", dns.TypeHTTPS},
	{"TXT", "name#.", dns.TypeTXT},
	{"CNAME to a service", "www#.", dns.TypeA},
	{"SOA", "", dns.TypeSOA},
	{"NS", "", dns.TypeNS},
	{"wildcard", "any#.wild.", dns.TypeA},
	{"missing name", missingName, dns.TypeA},
}

const missingName = "name#x."

func (q question) nameOf(i int) string {
	return strings.Replace(q.name, "#", fmt.Sprintf("%06d", i), 1) + "example.org."
}

// staticRecords returns those that the questions need beside the services, as in a zone file.
func staticRecords(names int) string {
	var b strings.Builder
	b.WriteString("*.wild.example.org. 30 A 192.0.2.9\n")
	for i := range names {
		fmt.Fprintf(&b, "%s 30 TXT \"v=spf1 -all\"\nwww%06d.example.org. 30 CNAME %[1]s\n", nameOf(i), i)
	}
	return b.String()
}

// serviceRecords returns what rota's services have beside their A records. gdnsd knows HTTPS only as in RFC 3597: this is "1 . alpn=h2".
func serviceRecords(names int) string {
	var b strings.Builder
	for i := range names {
		fmt.Fprintf(&b, "%s 30 AAAA 2001:db8::1\n%[1]s 30 AAAA 2001:db8::2\n%[1]s 30 TYPE65 \\# 10 00010000010003026832\n", nameOf(i))
	}
	return b.String()
}

// asResolver returns a query as resolvers send it: in mixed letter case, and with a cookie.
func (q question) asResolver(i int, do bool, cookie string) *dns.Msg {
	name := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' && rand.IntN(2) == 0 {
			return r - 'a' + 'A'
		}
		return r
	}, q.nameOf(i))
	m := new(dns.Msg).SetQuestion(name, q.qtype).SetEdns0(1232, do)
	m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: cookie}}
	return m
}

// learnCookie returns the cookie that a server gives, as a resolver would send it with its later queries.
func learnCookie(address string) (string, error) {
	const own = "0123456789abcdef"
	r, err := dns.Exchange(questions[0].asResolver(0, false, own), address)
	if err != nil {
		return "", err
	}
	for _, o := range r.IsEdns0().Option {
		if c, ok := o.(*dns.EDNS0_COOKIE); ok {
			return c.Cookie, nil
		}
	}
	return "", fmt.Errorf("%s returns no cookie", address)
}

// rightForResolver reports whether an answer to one of the questions has records or says that the name is missing, and is signed if it should be.
func (j *job) rightForResolver(p []byte) bool {
	rcode, answers, authority := p[3]&0xf, p[7], p[9]
	if p[headerSize] == byte(len("name000000x")) {
		return rcode == dns.RcodeNameError && (authority > 1) == j.Signed
	}
	return rcode == dns.RcodeSuccess && answers > 0 && (answers > 1 || !j.Signed)
}

const headerSize = 12

// BenchmarkQuestions compares the servers for each kind of question and for an even mix of them, in a zone without signatures and in one with them.
func BenchmarkQuestions(b *testing.B) {
	for range b.N {
		for _, names := range namesToMeasure(b) {
			compareQuestions(b, names, false)
			compareQuestions(b, names, true)
		}
	}
}

func compareQuestions(b *testing.B, names int, signed bool) {
	m, last := &machine{b: b, signed: signed, allTypes: true, report: b.TempDir() + "/report"}, fmt.Sprint(runtime.NumCPU()-1)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintf(w, "\n%d names, signed: %t; answers/s (µs of a processor)", names, signed)
	var servers []*server
	for _, k := range kinds {
		if k.name != "rota" && k.name != "Knot" && (k.name != "gdnsd" || signed) { // gdnsd has no DNSSEC
			continue
		}
		if s := m.start(k, names, 1, "0"); s != nil {
			defer s.end()
			servers = append(servers, s)
			fmt.Fprintf(w, "\t%s", k.name)
		}
	}
	fmt.Fprintln(w, "\trota × the fastest other\tlost\twrong")
	measured{machine: m, server: servers[0]}.askUntilPrepared(names, last)
	var mix []int
	for i := range questions {
		mix = append(mix, i)
	}
	for i := range len(questions) + 1 {
		title, asked := "all of these, evenly", mix
		if i < len(questions) {
			title, asked = questions[i].title, mix[i:i+1]
		}
		if !*full && len(asked) == 1 {
			continue
		}
		results := make([]result, len(servers))
		lost, wrong := 0, 0
		for range *rounds {
			for j, s := range servers {
				r, before := &results[j], s.used(b)
				o := m.load(job{Address: s.address, Names: names, For: *measure, DO: true, Signed: signed, Questions: asked}, last)
				r.cost = append(r.cost, float64((s.used(b)-before).Microseconds())/float64(o.Answers))
				r.rate = append(r.rate, float64(o.Answers)/measure.Seconds())
				lost, wrong = lost+o.Lost, wrong+o.Wrong
			}
		}
		fmt.Fprint(w, title)
		fastestOther := 0.0
		for j, r := range results {
			if fmt.Fprintf(w, "\t%.0f (%.1f)", median(r.rate), median(r.cost)); j > 0 {
				fastestOther = max(fastestOther, median(r.rate))
			}
		}
		fmt.Fprintf(w, "\t%.2f\t%d\t%d\n", median(results[0].rate)/fastestOther, lost, wrong)
		if wrong > 0 {
			b.Errorf("%s: %d wrong answers", title, wrong)
		}
	}
}
