//go:build linux

package answers

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/mmdb"
)

// ownDatabase in the environment is the absolute path of a database of countries in MaxMind's layout, to use instead of a generated one.
const ownDatabase = "ROTA_BENCH_GEOIP"

// sites has the site of each of the four addresses of a name.
var sites = []rota.Site{
	{Name: "fra", Areas: []rota.Area{"europe", "africa", rota.AreaDefault}},
	{Name: "lon", Areas: []rota.Area{"GB", "IE"}},
	{Name: "nyc", Areas: []rota.Area{"north-america", "south-america"}},
	{Name: "sin", Areas: []rota.Area{"asia", "oceania"}},
}

// gdnsdPlaces says the same to gdnsd. All names share one resource, which is its fastest way.
const gdnsdPlaces = `plugins => { geoip => {
  maps => { world => {
    geoip2_db => %q, datacenters => [fra, lon, nyc, sin]
    map => { EU => { GB => [lon], IE => [lon], default => [fra] }, NA => [nyc], SA => [nyc], AS => [sin], OC => [sin], default => [fra] }
  } }
  resources => { www => { map => world, dcmap => { fra => 192.0.2.1, lon => 192.0.2.2, nyc => 192.0.2.3, sin => 192.0.2.4 } } }
} }
`

// BenchmarkPlace compares answers by place with those of gdnsd's geoip plugin. Each query has a random /24 as its client subnet.
func BenchmarkPlace(b *testing.B) {
	m := &machine{b: b, database: os.Getenv(ownDatabase)}
	if m.database == "" {
		networks := 1000
		if *full {
			networks = 1_000_000
		}
		m.database = m.generateDatabase(networks)
	}
	for range b.N {
		for _, names := range namesToMeasure(b) {
			m.compare(names, *measure)
		}
	}
}

// generateDatabase divides the addresses below 224.0.0.0 into about so many networks in random countries, and returns the path of the file.
func (m *machine) generateDatabase(networks int) string {
	var countries []mmdb.Record
	for _, codes := range []string{"EU DE", "EU FR", "EU GB", "EU IE", "AF ZA", "NA US", "NA CA", "SA BR", "AS JP", "AS IN", "OC AU"} {
		countries = append(countries, mmdb.Nested(codes))
	}
	all := map[string]mmdb.Record{"2a00::/12": countries[0]}
	rng := rand.New(rand.NewPCG(1, 1))
	var divide func(first uint32, bits, parts int)
	divide = func(first uint32, bits, parts int) {
		if parts > 1 && bits < 28 {
			lower := 1 + rng.IntN(parts-1)/2 + (parts-1)/4
			divide(first, bits+1, lower)
			divide(first|1<<(31-bits), bits+1, parts-lower)
			return
		}
		all[fmt.Sprintf("%v/%d", net.IP(binary.BigEndian.AppendUint32(nil, first)), bits)] = countries[rng.IntN(len(countries))]
	}
	for octet := uint32(1); octet < 224; octet++ {
		divide(octet<<24, 8, networks/223)
	}
	dir := m.dir()
	m.write(dir, "country.mmdb", string(mmdb.Of(m.b, all)))
	return filepath.Join(dir, "country.mmdb")
}

func gdnsdPlaceZone(names int) string {
	var b strings.Builder
	b.WriteString(new(machine).zoneFile(0))
	for i := range names {
		fmt.Fprintf(&b, "%s 30 DYNA geoip!www\n", nameOf(i))
	}
	return b.String()
}

// addSubnet adds the /24 of an address to a query with EDNS. It is in the last three octets of the packet.
func addSubnet(m *dns.Msg, a net.IP) {
	m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: a}}
}

// checkPlaces makes sure that the servers do the same work: they give some clients the same sites, and not all the same one.
func (m *machine) checkPlaces(servers map[string]*server) {
	used := map[string]bool{}
	for octet := byte(1); octet < 224; octet++ {
		q, client := new(dns.Msg).SetQuestion(nameOf(0), dns.TypeA).SetEdns0(1232, false), net.IPv4(octet, 33, 7, 0)
		addSubnet(q, client)
		var got []string
		for name, s := range servers {
			in, _, err := (&dns.Client{Timeout: 20 * time.Second}).Exchange(q, s.address)
			if err != nil || len(in.Answer) != 1 {
				m.b.Fatalf("%s: %v\n%v", name, err, in)
			}
			got = append(got, dns.Field(in.Answer[0], 1))
			used[got[0]] = true
		}
		if got = slices.Compact(got); len(got) > 1 {
			m.b.Fatalf("the servers give %v different sites: %v", client, got)
		}
	}
	if len(used) == 1 {
		m.b.Fatalf("all clients get the same site: does %s have countries?", m.database)
	}
}
