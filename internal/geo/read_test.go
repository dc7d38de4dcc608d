package geo

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/testutil/mmdb"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func areasOf(l *clients.Locations, address string) string {
	return strings.Trim(fmt.Sprint(l.Of(netip.MustParseAddr(address))), "{ }")
}

func TestLayouts(t *testing.T) {
	for _, c := range []struct {
		record mmdb.Record
		want   string
	}{
		{mmdb.Nested("EU GB"), "GB europe"},
		{mmdb.Nested("NA US WA"), "US-WA US north-america"},
		{mmdb.Nested("EU FR IDF 75"), "FR-75 FR-IDF FR europe"},
		{mmdb.Nested("EU TR"), "TR europe"},
		{mmdb.Nested("EU"), "europe"},
		{mmdb.Nested(""), ""},
		{mmdb.Flat("country_code", "TR"), "TR asia"},
		{mmdb.Flat("country_code", "NA"), "NA africa"},
		{mmdb.Flat("country_code", "EU"), "europe"},
		{mmdb.Flat("country_code", "ZZ"), ""},
		{mmdb.Flat("country_code", "CY", "country", "Cyprus", "continent_code", "AS", "continent", "Asia"), "CY asia"},
	} {
		for other, want6 := range map[string]string{"9.0.0.0/8": "", "2a00::/16": "DE europe"} {
			db, err := parse(mmdb.Of(t, map[string]mmdb.Record{"1.2.3.0/24": c.record, other: mmdb.Nested("EU DE")}))
			must(t, err)
			for address, want := range map[string]string{"1.2.2.255": "", "1.2.3.0": c.want, "1.2.3.255": c.want, "1.2.4.0": "", "2a00::1": want6} {
				if got := areasOf(db.Locations, address); got != want {
					t.Errorf("%v beside %s: %s is in %q, want %q", c.record, other, address, got, want)
				}
			}
		}
	}
}

// databaseWith has only 1.0.0.0/8.
func databaseWith(t testing.TB, codes string) []byte {
	return mmdb.Of(t, map[string]mmdb.Record{"1.0.0.0/8": mmdb.Nested(codes)})
}

func TestWrongFiles(t *testing.T) {
	path, good := filepath.Join(t.TempDir(), "db"), string(databaseWith(t, "EU GB"))
	refused := func(path, want string) {
		t.Helper()
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	refused(path, "no such file")
	refused(filepath.Dir(path), "no regular file")
	for want, content := range map[string]string{
		"is empty":      "",
		"is incomplete": good[:len(good)/2],
		"is damaged":    strings.Repeat("\x00", 14) + good[14:],
		"gunzip":        "\x1f\x8b\x08\x00",
		"tar -xf":       strings.Repeat("\x00", 257) + "ustar" + good,
		"with unzip":    "PK\x03\x04",
		"GeoIP.dat":     "\x01\x00\x00\x7b\x00\x00",
		"CSV":           "1.0.0.0,1.0.0.255,AU\n",
		"web page":      "\n<!DOCTYPE html>",
		"no countries":  string(mmdb.Of(t, map[string]mmdb.Record{"1.0.0.0/8": mmdb.Flat("autonomous_system_organization", "Example")})),
	} {
		must(t, os.WriteFile(path, []byte(content), 0o600))
		refused(path, want)
	}
	must(t, os.Truncate(path, maxSize+1))
	refused(path, "larger than 512 MiB")
}

// The format has no checksum, so some of these files are accepted. None may cause a panic.
func TestEachDamagedOctet(t *testing.T) {
	good := mmdb.Of(t, map[string]mmdb.Record{"1.0.0.0/8": mmdb.Nested("NA US WA"), "2a00::/16": mmdb.Nested("EU DE")})
	for i := range good {
		for _, bit := range []byte{1, 0x20, 0x80} {
			damaged := bytes.Clone(good)
			damaged[i] ^= bit
			if db, err := parse(damaged); err == nil {
				b, _ := db.Locations.MarshalBinary()
				must(t, new(clients.Locations).UnmarshalBinary(b)) // it checks the order of the ranges
			}
		}
	}
}

// The files are from github.com/maxmind/MaxMind-DB and github.com/gdnsd/gdnsd-geoip-testdata. expected.tsv has a heading, and then a subnet, its
// country, and gdnsd's site and scope in each line.
func TestRealDatabases(t *testing.T) {
	dir := os.Getenv("ROTA_GEO_DATA")
	if dir == "" {
		t.Skip("ROTA_GEO_DATA names no directory with real databases")
	}
	if _, err := Read(filepath.Join(dir, "GeoLite2-ASN-Test.mmdb")); err == nil || !strings.Contains(err.Error(), "no countries") {
		t.Errorf("the ASN file: %v", err)
	}
	db, err := Read(filepath.Join(dir, "GeoLite2-City-Test.mmdb"))
	must(t, err)
	for address, want := range map[string]string{"81.2.69.160": "GB-ENG GB europe", "216.160.83.56": "US-WA US north-america", "2a02:d500::": "europe"} {
		if got := areasOf(db.Locations, address); got != want {
			t.Errorf("%s is in %q, want %q", address, got, want)
		}
	}

	db, err = parse([]byte(output(t, "", "xz", "-dc", filepath.Join(dir, "GeoLite2-Country-20141008.mmdb.xz"))))
	must(t, err)
	find := finder(t, db, []rota.Site{
		{Name: "fra", Areas: []rota.Area{"europe", "africa", "SA", "IL", "default"}},
		{Name: "lon", Areas: []rota.Area{"GB", "IE"}},
		{Name: "nyc", Areas: []rota.Area{"north-america", "south-america"}},
		{Name: "sin", Areas: []rota.Area{"asia", "oceania"}},
	})
	table, err := os.ReadFile(filepath.Join(dir, "expected.tsv"))
	must(t, err)
	rows := strings.Split(strings.TrimSpace(string(table)), "\n")[1:]
	for _, row := range rows {
		f := strings.Fields(row)
		if got := find(netip.MustParsePrefix(f[0]).Addr()); got != f[2]+"/"+f[3] {
			t.Errorf("%s: got %s", row, got)
		}
	}
	t.Log(len(rows), "rows")
}
