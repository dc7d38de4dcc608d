package geo

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// finder returns a function that gives SITE/SCOPE.
func finder(t *testing.T, db Database, sites []rota.Site) func(netip.Addr) string {
	siteMap, err := rota.NewSiteMap(sites)
	must(t, err)
	m := clients.NewMap(siteMap, db.Locations)
	return func(a netip.Addr) string {
		place, scope := m.Find(a)
		return fmt.Sprintf("%s/%d", siteMap.Name(place), scope)
	}
}

func output(t *testing.T, input, program string, args ...string) string {
	var messages strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &messages
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, &messages)
	}
	return string(out)
}

// randomNetwork is in 32.0.0.0/3 or 2a00::/11, away from the blocks that end a scope only in rota. Few bits are set, so that networks nest and touch.
func randomNetwork(r *rand.Rand) netip.Prefix {
	b, fixed := []byte{32, 3: 0}, 3
	if r.IntN(2) == 0 {
		b, fixed = []byte{0x2a, 15: 0}, 11
	}
	length := fixed + 1 + r.IntN(1+r.IntN(8*len(b)-fixed))
	for range r.IntN(5) {
		bit := fixed + r.IntN(length-fixed)
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return netip.PrefixFrom(a, length)
}

func TestRandomMapsAgreeWithGdnsd(t *testing.T) {
	program := peers.Program(t, "gdnsd_geoip_test", "gdnsd")
	locations := []string{"EU DE", "EU FR", "EU FR IDF", "EU", "NA US CA", "NA US WA", "NA MX", "AF NA", "AS SA", "SA BR"}
	for seed := range uint64(30) {
		r, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		records := map[string]mmdb.Record{}
		for range 300 {
			records[randomNetwork(r).String()] = mmdb.Nested(locations[r.IntN(len(locations))])
		}
		path := filepath.Join(dir, "db.mmdb")
		must(t, os.WriteFile(path, mmdb.Of(t, records), 0o600))

		sites := []rota.Site{{Name: "a", Areas: []rota.Area{rota.AreaDefault}}, {Name: "b"}, {Name: "c"}}
		// KEY:AREA becomes an entry with a random site, or none.
		areas := regexp.MustCompile(`\w+:\S+`).ReplaceAllStringFunc(
			"EU => { default:europe DE:DE FR => { default:FR IDF:FR-IDF } } NA => { default:north-america MX:MX US => { default:US CA:US-CA WA:US-WA } } "+
				"AF => { default:africa NA:NA } AS => { default:asia SA:SA } SA:south-america",
			func(entry string) string {
				if r.IntN(3) == 0 {
					return ""
				}
				key, area, _ := strings.Cut(entry, ":")
				s := &sites[r.IntN(len(sites))]
				s.Areas = append(s.Areas, rota.Area(area))
				return fmt.Sprintf("%s => [%s]", key, s.Name)
			})
		var networks, questions strings.Builder
		var taken []netip.Prefix
		for range r.IntN(30) {
			if p, s := randomNetwork(r), &sites[r.IntN(len(sites))]; !slices.Contains(taken, p) {
				taken, s.Networks = append(taken, p), append(s.Networks, p)
				fmt.Fprintf(&networks, "%s => [%s]\n", p, s.Name)
			}
		}
		config := fmt.Sprintf("plugins => { geoip => { maps => { m => { geoip2_db => %q, datacenters => [a, b, c], map => { default => [a] %s }, nets => { %s } } } } }",
			path, areas, &networks)
		must(t, os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600))

		clients := make([]netip.Addr, 1000)
		for i := range clients {
			clients[i] = randomNetwork(r).Addr()
			fmt.Fprintln(&questions, "m", clients[i])
		}
		answers := regexp.MustCompile(`/(\d+) => (\w)`).FindAllStringSubmatch(output(t, questions.String(), program, "-c", dir), -1)
		if len(answers) != len(clients) {
			t.Fatalf("seed %d: %d answers", seed, len(answers))
		}
		db, err := Read(path)
		must(t, err)
		find := finder(t, db, sites)
		for i, a := range clients {
			if got, want := find(a), answers[i][2]+"/"+answers[i][1]; got != want {
				t.Errorf("seed %d: %s gets %s, and from gdnsd %s\n%s", seed, a, got, want, config)
				break
			}
		}
	}
}
