package config

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider/all"
)

// BenchmarkParse100k reads 100,000 endpoints: half are addresses, half say more, and some have checks of their own.
func BenchmarkParse100k(b *testing.B) {
	var text strings.Builder
	text.WriteString("checks: {web: {type: https, path: /health, body: ok, interval: 5s}}\npublish: {b: {type: rfc2136, servers: 192.0.2.53}}\nservices:\n")
	for i := range 10_000 {
		fmt.Fprintf(&text, "  s%d.example.org:\n    publish: b\n    checks: [web, {type: tcp, port: %d}]\n    safety: {min_published: 2}\n    endpoints:\n", i, 1+i)
		for j := range 5 {
			fmt.Fprintf(&text, "      - 192.0.2.%d\n      - {address: 198.51.100.%d, weight: %d, site: ams}\n", j, j, 1+j)
		}
		fmt.Fprintf(&text, "      - {address: 203.0.113.1, check: {use: web, port: %d}}\n", 1+i)
	}
	for b.Loop() {
		c, err := Parse("/etc/rota/rota.yaml", []byte(text.String()), Options{Checks: probe.Kinds(), Publishers: all.Kinds(), HostName: "ams1"})
		if err != nil || c.Services.Len() != 10_000 {
			b.Fatal(err)
		}
	}
}

var benchServices = flag.Int("services", 2000, "services of BenchmarkLoad and BenchmarkReload")

// ordinaryServices returns a configuration whose services have two endpoints with sites, a label, and an HTTP check that sends their name.
func ordinaryServices(n int) string {
	var text strings.Builder
	text.WriteString("dns: {zones: {lb.example.org: {ns: [ns1.example.org]}}}\nchecks: {web: {type: http, path: /health, interval: 30s}}\nservices:\n")
	for i := range n {
		fmt.Fprintf(&text, `  s%d.lb.example.org:
    endpoints: [{address: 10.1.%d.%d, site: ams}, {address: 10.2.%[2]d.%[3]d, site: fra}]
    labels: {customer: c%[1]d}
    check: web
`, i, i%5000/250, 1+i%250)
	}
	return text.String()
}

// BenchmarkLoad is the first reading of a configuration.
func BenchmarkLoad(b *testing.B) {
	o := options(tree{"rota.yaml": ordinaryServices(*benchServices)})
	for b.Loop() {
		if c, err := Load("rota.yaml", o); err != nil || c.Services.Len() != *benchServices {
			b.Fatal(err)
		}
	}
}

// BenchmarkReload reads a configuration again after one service has changed.
func BenchmarkReload(b *testing.B) {
	texts := [2]string{ordinaryServices(*benchServices)}
	texts[1] = strings.Replace(texts[0], "{customer: c0}", "{customer: other}", 1)
	files := tree{"rota.yaml": texts[0]}
	r := NewReader("rota.yaml", options(files))
	if _, err := r.Load(); err != nil {
		b.Fatal(err)
	}
	for i := 1; b.Loop(); i++ {
		files["rota.yaml"] = texts[i%2]
		if c, err := r.Load(); err != nil || c.Services.Len() != *benchServices {
			b.Fatal(err)
		}
	}
}

// BenchmarkMaintenance reads a configuration with a weekly window for every tenth server.
func BenchmarkMaintenance(b *testing.B) {
	var windows strings.Builder
	for i := 0; i < min(*benchServices, 5000); i += 10 {
		fmt.Fprintf(&windows, "  - {match: 10.1.%d.%d, from: 2027-01-01 03:00, ", i/250, 1+i%250)
		fmt.Fprintln(&windows, "time_zone: Europe/Berlin, for: 30m, every: week, reason: patching}")
	}
	o := options(tree{"rota.yaml": ordinaryServices(*benchServices) + "maintenance:\n" + windows.String()})
	for b.Loop() {
		if _, err := Load("rota.yaml", o); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkEffective is the work of `rota config show --running` in the node.
func BenchmarkEffective(b *testing.B) {
	c, err := Load("rota.yaml", options(tree{"rota.yaml": ordinaryServices(*benchServices)}))
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		c.Effective()
	}
}
