package config

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/probe"
)

// A window that is over, or that takes out nothing or too much, is allowed and warned of.
func TestMaintenanceWarnings(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for window, want := range map[string]string{
		"{match: 192.0.2.1, from: 2026-12-01T01:00:00Z, for: 2h}":                         "",
		"{match: web3.example.net, from: 2026-12-01T01:00:00Z, for: 2h}":                  "",
		"{match: {site: ams}, from: 2026-12-01T01:00:00Z, for: 2h}":                       "",
		"{match: 192.0.2.1, from: 2026-11-30T01:00:00Z, for: 2h}":                         "maintenance of 192.0.2.1 is over since 2026-11-30 03:00Z",
		"{match: 192.0.2.1, from: 2026-11-30T01:00:00Z, for: 2h, every: day}":             "",
		"{match: 192.0.2.9, from: 2026-12-01T01:00:00Z, for: 2h}":                         "maintenance of 192.0.2.9 matches no endpoint",
		"{match: {site: ams, rack: r7}, from: 2026-12-01T01:00:00Z, for: 2h}":             "maintenance of site:ams and label:rack=r7 matches no endpoint",
		"{match: '*.example.org', from: 2026-12-01T01:00:00Z, for: 2h, state: drain}":     `would take out every endpoint of service "www.example.org"`,
		"{match: www.example.org/192.0.2.2, from: 2026-12-01T01:00:00+01:00, for: 1h30m}": "",
	} {
		text := with("endpoints: [{address: 192.0.2.1, site: ams}, 192.0.2.2, web3.example.net]\ncheck: 'tcp://{}:80'") + "maintenance: [" + window + "]\n"
		c, err := Parse("rota.yaml", []byte(text), Options{Checks: probe.Kinds(), Now: func() time.Time { return now }})
		if err != nil {
			t.Errorf("%s: %v", window, err)
			continue
		}
		var got []string
		for _, w := range c.Warnings {
			if strings.HasPrefix(w.Message, "maintenance") {
				got = append(got, w.Message)
			}
		}
		if text := strings.Join(got, "; "); !strings.Contains(text, want) || want == "" && text != "" {
			t.Errorf("%s: warns %q, want %q", window, text, want)
		}
	}
}

// In 2027 clocks change on March 28 and October 31 in Berlin, and on March 14 in New York.
func TestMaintenanceInTimeZone(t *testing.T) {
	const berlin = "from: 2026-12-01 02:30, time_zone: Europe/Berlin, every: day"
	for _, c := range []struct{ name, window, now, want string }{
		{"winter", berlin, "2026-11-01T00:00Z", "2026-12-01T01:30:00Z"},
		{"skipped hour", berlin, "2027-03-28T00:00Z", "2027-03-28T01:30:00Z"},
		{"summer", berlin, "2027-03-29T00:40Z", "2027-03-29T00:30:00Z"},
		{"repeated hour", berlin, "2027-10-31T00:00Z", "2027-10-31T00:30:00Z"},
		{"only once in it", berlin, "2027-10-31T01:00Z", "2027-11-01T01:30:00Z"},
		{"decades later", berlin, "2070-07-01T00:00Z", "2070-07-01T00:30:00Z"},
		{"with an offset", "from: 2027-03-07T07:30Z, time_zone: America/New_York, every: week", "2027-03-15T00:00Z", "2027-03-21T06:30:00Z"},
		{"once", "from: 2027-07-01T02:00, time_zone: Asia/Kolkata", "2027-01-01T00:00Z", "2027-06-30T20:30:00Z"},
		{"no such time", "from: 2027-03-28 02:30, time_zone: Europe/Berlin", "", "clocks in Europe/Berlin skip"},
		{"no such zone", "from: 2027-03-01 02:30, time_zone: Berlin", "", "is no time zone"},
		{"zone of the machine", "from: 2027-03-01 02:30, time_zone: Local", "", "is no time zone"},
		{"no time", "from: soon, time_zone: UTC", "", "is no time"},
		{"empty time", "from: null, time_zone: UTC", "", "from has no value"},
		{"no beginning", "time_zone: UTC", "", "from"},
	} {
		text := with("endpoints: [192.0.2.1, 192.0.2.2]") + "maintenance: [{match: 192.0.2.1, for: 30m, " + c.window + "}]\n"
		var got string
		if cfg, err := Parse("rota.yaml", []byte(text), Options{Checks: probe.Kinds()}); err != nil {
			got = err.Error()
		} else {
			now, _ := parseTime(c.now)
			from, _, _ := cfg.Spec.Maintenance[0].At(now)
			got = from.Format(time.RFC3339)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
