package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// doctorAt runs `rota doctor --strict`. public is both the resolver and the server to which the delegations lead.
func doctorAt(t *testing.T, public *peers.NameServer, text string, flags ...string) (findings []firststeps.Finding, code int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, []byte("api: {listen: ''}\n"+ownDataDir(t)+text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, now: time.Now, network: networkWith(public)}
	a.once = func(ctx context.Context, cfg *config.Config, target rota.Target) status.Probe {
		if strings.HasPrefix(target.Address.String(), "192.0.2.") {
			return probeByAddress(ctx, cfg, target)
		}
		return status.Probe{Observation: rota.Observation{Status: rota.Up}}
	}
	args := []string{"doctor", "--strict", "-o", "json", "--config=" + path, "--resolver=" + public.Addr()}
	code = a.main(t.Context(), append(args, flags...))
	if err := json.Unmarshal(out.Bytes(), &findings); err != nil {
		t.Fatalf("%v in\n%s%s", err, &out, &errs)
	}
	return findings, code
}

// failingCauses lists the causes of the faults and doubts. A fault has an exclamation mark. A doubt about a condition
// that was not tried has a question mark, and no test expects such a doubt.
func failingCauses(findings []firststeps.Finding) string {
	var out []string
	for _, f := range findings {
		if f.Fault {
			out = append(out, string(f.Cause)+"!")
		} else if f.Doubt && f.NotTried {
			out = append(out, "?"+string(f.Condition))
		} else if f.Doubt {
			out = append(out, string(f.Cause))
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// twoNames returns a configuration with two names, which share the findings about their zone.
func twoNames(t *testing.T, primary *peers.NameServer, zone, main, standby, keys string) string {
	service := fmt.Sprintf("{endpoints: [%s, {address: %s, priority: 2}], check: 'https://{}/', publish: bind, %s}", main, standby, keys)
	return fmt.Sprintf("keys: {rota: {file: '%s'}}\n", peers.KeyFile(t)) +
		fmt.Sprintf("publish: {bind: {type: rfc2136, servers: ['%s'], key: rota, proof: {within: 1s}}}\n", primary.Addr()) +
		fmt.Sprintf("services: {www.%s: %s, api.%[1]s: %[2]s}\n", zone, service)
}

func fenceLine(seq uint64) string {
	return "_rota 60 TXT " + provider.Fence{Owner: "ams", Epoch: 1, Seq: seq, By: "1"}.RRset("").Data[0] + "\n"
}

// Each link of a failover is broken once, with real name servers. Its cause is the only finding.
func TestDoctorNamesTheBrokenLink(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\napi 30 A 192.0.2.1\n"
	primary := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "moved.org.", Text: records + fenceLine(2)},
		{Name: "stuck.org.", Text: records},
		{Name: "untried.org.", Text: records},
		{Name: "local.test.", Text: records},
		{Name: "copied.org.", Text: records + fenceLine(1)},
	}})
	public := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: records},
		{Name: "closed.org.", Text: records, Closed: true},
		{Name: "moved.org.", Text: records + fenceLine(1)}, // all else was copied, even the SOA record
		{Name: "stuck.org.", Text: records},
		{Name: "untried.org.", Text: records},
		{Name: "copied.org.", Primary: primary.Addr()},
	}})
	for deadline := time.Now().Add(time.Minute); len(public.Lookup("www.copied.org.", dns.TypeA)) == 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the secondary has not transferred the zone")
		}
	}
	const main, standby = "192.0.2.1", "192.0.2.2"
	usual := func(main, standby, keys string) string {
		return twoNames(t, public, "example.org", main, standby, keys)
	}
	withoutProof := strings.Replace(twoNames(t, primary, "untried.org", main, standby, ""), "{within: 1s}", "off", 1)
	type testCase struct{ config, flags, want string }
	cases := map[string]testCase{
		"nothing":                         {usual(main, standby, ""), "--write", ""},
		"a secondary in step":             {twoNames(t, primary, "copied.org", main, standby, "") + "ownership: {owner: ams}\n", "", ""},
		"a server not tried":              {twoNames(t, primary, "untried.org", main, standby, ""), "", ""},
		"a slow check":                    {usual(main, standby, "interval: 10m"), "", "slow_check"},
		"a resolver that does not answer": {withoutProof, "--resolver=127.0.0.1:1", ""},
		"a resolver without the zone":     {strings.ReplaceAll(withoutProof, "untried.org", "local.test"), "", ""},
		"only a redirect":                 {usual("192.0.2.40", "192.0.2.41", ""), "", "only_redirect"},
		"the certificate":                 {usual(main, "192.0.2.70", ""), "", "certificate_ends"},
		"the uplink":                      {usual(main, standby, "") + "vantage: {uplink: {checks: ['tcp://192.0.2.10:443']}}\n", "", "uplink_never_up"},
		"a refused key":                   {twoNames(t, public, "closed.org", main, standby, ""), "", "cannot_write!"},
		"a moved domain":                  {twoNames(t, primary, "moved.org", main, standby, "") + "ownership: {owner: ams}\n", "", "not_delegated!"},
		"a stuck secondary":               {twoNames(t, primary, "stuck.org", main, standby, ""), "--write", "secondary_behind"},
		"a long TTL":                      {usual(main, standby, "ttl: 1d"), "", "long_ttl"},
		"a TTL that is chosen":            {usual(main, standby, "ttl: 1d, accept_risks: [ttl]"), "", ""},
		"all on the standby":              {usual(main, doctorsMachine[0].String(), ""), "", ""},
		// The name server listens on loopback, so it fails together with the only node.
		"all on the main server": {usual(doctorsMachine[0].String(), standby, ""), "", "node_on_endpoint primary_on_endpoint servers_on_endpoint"},
	}
	for name, c := range cases {
		findings, code := doctorAt(t, public, c.config, strings.Fields(c.flags)...)
		if got := failingCauses(findings); got != c.want || (code == exitcode.Found) != (c.want != "") {
			t.Errorf("%s: exit %d with the causes %q, want %q:\n%v", name, code, got, c.want, findings)
		}
	}
}

// With a key for only rota's names, --write makes a real change, and leaves the zone as it was.
func TestDoctorWritesWithANarrowKey(t *testing.T) {
	t.Parallel()
	texts := map[string]string{"owned.org.": "www 30 A 192.0.2.1\n" + fenceLine(1), "new.org.": "www 3600 A 192.0.2.1\n", "empty.org.": ""}
	var zones []peers.Zone
	for zone, text := range texts {
		zones = append(zones, peers.Zone{Name: zone, Text: text, Only: []string{"www." + zone, "api." + zone, "_rota." + zone}})
	}
	b := peers.Start(t, peers.BIND, peers.Config{Zones: zones})
	withoutSOA := func(zone string) []string {
		return slices.DeleteFunc(b.Dump(zone), func(record string) bool { return strings.Contains(record, "SOA") })
	}
	for zone := range texts {
		before, serial := withoutSOA(zone), b.Serial(zone)
		text := twoNames(t, b, strings.TrimSuffix(zone, "."), "192.0.2.1", "192.0.2.2", "") + "ownership: {owner: ams}\n"
		findings, code := doctorAt(t, b, text, "--write")
		isAboutWriting := func(f firststeps.Finding) bool { return f.Condition == rota.ConditionWrite }
		if code != 0 || slices.ContainsFunc(findings, isAboutWriting) {
			t.Errorf("%s: exit %d, %v", zone, code, findings)
		}
		if after := withoutSOA(zone); !slices.Equal(before, after) || b.Serial(zone) != serial+2 {
			t.Errorf("%s: the serial went from %d to %d, and the records from %q to %q", zone, serial, b.Serial(zone), before, after)
		}
	}
}

// A name with one endpoint has no failover to judge, but a key that may not write it remains a problem.
func TestDoctorReportsTheKeyOfASingleEndpoint(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Closed: true}}})
	text := fmt.Sprintf("services: {www.example.org: {endpoints: [192.0.2.1], publish: 'rfc2136://%s/example.org?key=file:%s'}}\n", b.Addr(), peers.KeyFile(t))
	if findings, _ := doctorAt(t, b, text); failingCauses(findings) != string(readiness.CannotWrite)+"!" {
		t.Errorf("%v", findings)
	}
}

// The zone's list gives the other names of a service, and shows that the DNS would refuse a fallback.
func TestDoctorUsesTheRecordsOfTheZone(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\nwww TXT beside\nshop CNAME www\n"
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	lacksShop := func(_ context.Context, _ *config.Config, target rota.Target) status.Probe {
		p := status.Probe{Observation: rota.Observation{Status: rota.Up}, Received: "HTTP/1.1 200 OK"}
		if target.Address.String() == "192.0.2.2" && target.Check.Host == "shop.example.org" {
			p.Received = "HTTP/1.1 404 Not Found"
		}
		return p
	}
	text := twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", "safety: {on_all_down: fallback, fallback: {cname: b.example}}")
	var out string
	var code int
	testhelp.Until(t, "the refusal of the fallback is found", func() bool { // that search gives up after a second
		out, code = doctorWith(t, b, lacksShop, strings.ReplaceAll(text, "https:", "http:"), "--strict")
		return strings.Contains(out, "would be refused: www.example.org")
	})
	const want = "shop.example.org: for / on port 80, 192.0.2.2 answers with status 404"
	if code != exitcode.Found || !strings.Contains(out, want) || strings.Contains(out, "refused: api") {
		t.Errorf("want %q, got exit %d with\n%s", want, code, out)
	}
}

// What this machine cannot see of the clients' way to a service is listed, and is no doubt.
func TestDoctorListsGapsInTheWayOfClients(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\napi 30 A 192.0.2.1\nshop CNAME step\nstep CNAME www\nforgotten A 192.0.2.1\n"
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	for host, lacksAlias := range map[string]bool{"api": false, "shop": false, "forgotten": true, "absent": true} {
		text := twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", "")
		text = strings.ReplaceAll(text, "'https://{}/'", "{type: https, host: "+host+".example.org}")
		findings, code := doctorAt(t, b, text, "--write")
		lists := func(words string) bool {
			return slices.ContainsFunc(findings, func(f firststeps.Finding) bool { return f.NotTried && strings.Contains(f.Text, words) })
		}
		if code != 0 || lists("no CNAME record") != lacksAlias || !lists("only the view that this machine gets") {
			t.Errorf("%s: exit %d, %v", host, code, findings)
		}
		cure := "if clients use that name, they need `" + host + ".example.org. CNAME api.example.org.` to follow a failover; " +
			"do not add that record if the name must always lead to one particular server"
		if slices.ContainsFunc(findings, func(f firststeps.Finding) bool { return f.Cure == cure }) != lacksAlias {
			t.Errorf("%s: %v, want the cure %q only without an alias", host, findings, cure)
		}
	}
}
