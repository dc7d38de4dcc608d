package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// `rota provider check --write` passes on real servers, fails with a key that may only read, and leaves the records as they were.
func TestProviderCheckWrites(t *testing.T) {
	t.Parallel()
	const records = "www A 192.0.2.1\n_rota TXT \"owner=other epoch=1 seq=1 by=x\"\n"
	const passed = `add +ok.*\nreplace +ok.*\nname servers +ok.*seen at 1 server\noutdated write +ok.*refused by the DNS\nremove +ok`
	for _, kind := range peers.Kinds() {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			t.Parallel()
			zones := []peers.Zone{{Name: "open.test.", Text: records}, {Name: "wild.test.", Text: "* CNAME www\n" + records}, {Name: "closed.test.", Text: records, Closed: true, KeyReads: true}}
			if kind != peers.PowerDNS {
				zones = append(zones,
					peers.Zone{Name: "limited.test.", Text: records, Only: []string{"www.limited.test.", "_rota.limited.test."}},
					peers.Zone{Name: "trial.test.", Text: records, Only: []string{"rota-check.trial.test.", "_rota.trial.test."}})
			}
			s := peers.Start(t, kind, peers.Config{Zones: zones})
			updates := fmt.Sprintf("type: rfc2136, servers: %q, key: rota", s.Addr())
			checkWrites(t, s, updates, "open.test.", 0, passed)
			checkWrites(t, s, updates, "wild.test.", 0, passed)
			checkWrites(t, s, updates, "closed.test.", exitcode.Failed, `(?s)closed.test +yes.*add +FAILED`)
			if kind == peers.PowerDNS {
				checkWrites(t, s, fmt.Sprintf("type: powerdns, url: %q, token: {file: token}", s.API()), "open.test.", 0, passed)
				return
			}
			checkWrites(t, s, updates, "limited.test.", exitcode.Failed, `(?s)add +SKIPPED.*but not rota-check.limited.test.*not proven`)
			checkWrites(t, s, updates, "trial.test.", exitcode.Failed, passed+`.*\nrights +FAILED.*may not change www.trial.test`)
		})
	}
}

func checkWrites(t *testing.T, s *peers.NameServer, publisher, zone string, code int, want string) {
	t.Helper()
	dir := t.TempDir()
	config := fmt.Sprintf("keys: {rota: {file: %q}}\npublish: {p: {%s, proof: {servers: [%q]}}}\nservices: {www.%s: {endpoints: [192.0.2.1], publish: p}}\n",
		peers.KeyFile(t), publisher, s.Addr(), zone)
	for name, text := range map[string]string{"rota.yaml": config, "token": peers.APIKey} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	dump := func() []string {
		return slices.DeleteFunc(s.Dump(zone), func(rr string) bool { return strings.Contains(rr, " SOA ") })
	}
	before := dump()
	var out bytes.Buffer
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
	got := a.main(t.Context(), []string{"provider", "check", "p", "--write", "--config=" + filepath.Join(dir, "rota.yaml")})
	if t.Log(out.String()); got != code || !regexp.MustCompile(want).Match(out.Bytes()) || strings.Count(out.String(), "writes in ") != 1 {
		t.Errorf("%s: exit %d, want %d and one trial with %s", zone, got, code, want)
	}
	if strings.Contains(out.String(), peers.DefaultKey().Secret) || strings.Contains(out.String(), peers.APIKey) {
		t.Errorf("%s: the output has a secret", zone)
	}
	if diff := cmp.Diff(before, dump()); diff != "" {
		t.Errorf("%s has changed:\n%s", zone, diff)
	}
}
