//go:build linux

package e2e

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/mmdb"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// gdnsdConfig has a random order of three or four datacenters for each ANY. Each client always has one that is up.
const gdnsdConfig = `
options => { listen => LISTEN, run_dir => run, state_dir => state }
service_types => { told => { plugin => extfile, file => DIR/states, direct => true } }
plugins => {
  multifo => { service_types => told, fra => [ 192.0.2.2 ] }
  static => { cdn => cdn.example.net. }
  geoip => {
    undefined_datacenters_ok => true
    maps => {
      world => { geoip2_db => DIR/city.mmdb, datacenters => [ ams, fra, nyc, sin ], nets => world.nets, map => $include{world.map} }
      other => { geoip2_db => DIR/city.mmdb, datacenters => [ ams, fra, nyc, sin ], nets => { 21.0.0.0/8 => ANY, 10.1.0.0/16 => ANY }
                 map => { default => ANY, EU => { FR => ANY }, NA => { US => ANY } } }
      short => { geoip2_db => DIR/city.mmdb, datacenters => [ ams, fra, nyc, sin ], nets => { 21.0.0.0/8 => ams }, map => { EU => [ fra, ams ] } }
    }
    map => world
    dcmap => { ams => 192.0.2.1, fra => !fra, nyc => { x => 192.0.2.3 }, sin => [ 192.0.2.4, 192.0.2.5 ] }
    resources => {
      www => {}
      other => { map => other }
      short => { map => short }
      second => { skip_first => true, dcmap => { ams => 192.0.2.1, fra => 192.0.2.6, nyc => 192.0.2.7, sin => 192.0.2.4 } }
      fewer => { dcmap => { ams => 192.0.2.1, nyc => 192.0.2.7, sin => 192.0.2.4 } }
      alias => { dcmap => { ams => 192.0.2.1, fra => %static!cdn, nyc => nyc.example.net., sin => { plugin => weighted, x => [ sin.example.net., 5 ] } } }
      nested => { service_types => told, dcmap => {
        ams => { plugin => simplefo, primary => 192.0.2.1, secondary => 192.0.2.6 }
        fra => { plugin => metafo, datacenters => [ x, y ], dcmap => { x => 192.0.2.2, y => 192.0.2.3 } }
        sin => %geoip!www/sin
      } }
    }
  }
  metafo => { resources => {
    last => { datacenters => [ real, sorry ], dcmap => { real => %geoip!short, sorry => sorry.example.net. } }
    dual => { datacenters => [ x, y ], dcmap => {
      x => { addrs_v4 => 192.0.2.1, addrs_v6 => { service_types => up, a => 2001:db8::1 } }
      y => { service_types => up, addrs_v4 => 192.0.2.9, addrs_v6 => 2001:db8::9 }
    } }
    all => { datacenters => x, dcmap => { x => [ 192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4, 192.0.2.5, 192.0.2.6, 192.0.2.7 ] } }
  } }
}
`

// rota with a converted configuration gives each client the answer of gdnsd, also while datacenters are down.
func TestMigratedGdnsd(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	program, dir := peers.Program(t, "gdnsd", "gdnsd"), t.TempDir()
	host := newTestNetwork(t).machine("ns") // rota looks up the aliases, and must reach no real resolver
	old := fmt.Sprintf("127.0.0.1:%d", peers.FreePort(t))
	random := rand.New(rand.NewPCG(1, 1))
	write := func(name, text string) {
		text = regexp.MustCompile("ANY").ReplaceAllStringFunc(text, func(string) string {
			all := []string{"ams", "fra", "nyc", "sin"}
			random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			return fmt.Sprint(all[random.IntN(2):])
		})
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.NewReplacer("LISTEN", old, "DIR", dir).Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("config", gdnsdConfig)
	write("world.map", "EU => { default => ANY, DE => ANY, GB => { ENG => { default => ANY, WBK => ANY } } }, NA => { default => ANY, US => { CA => ANY } }, AF => { NA => ANY }")
	write("geoip/world.nets", "21.0.0.0/8 => ANY, 21.1.0.0/16 => ANY, ::21.2.0.0/112 => ANY, 10.0.0.0/8 => ANY")
	zone := "@ SOA ns1 hostmaster 1 7200 1800 259200 60\n@ NS ns1\nns1 A 127.0.0.1\n"
	var names []string
	for resource := range strings.FieldsSeq("geoip!www geoip!other geoip!second geoip!fewer geoip!alias geoip!nested metafo!last metafo!dual metafo!all") {
		_, name, _ := strings.Cut(resource, "!")
		zone, names = zone+name+" 60 DYNC "+resource+"\n", append(names, name+".lb.test.")
	}
	write("zones/lb.test", zone)
	located := map[string]mmdb.Record{"2a00::/16": mmdb.Nested("EU DE"), "21.0.0.0/8": mmdb.Nested("EU DE")}
	for i, codes := range []string{"EU", "EU DE", "EU FR", "EU GB", "EU GB ENG", "EU GB ENG WBK", "NA US CA", "NA US NY", "NA MX", "AF NA", "AF ZA"} {
		located[fmt.Sprintf("11.%d.0.0/16", i)] = mmdb.Nested(codes)
	}
	if err := os.WriteFile(filepath.Join(dir, "city.mmdb"), mmdb.Of(t, located), 0o600); err != nil {
		t.Fatal(err)
	}
	clients := []string{"19.0.0.0", "21.1.0.0", "21.2.0.0", "10.0.0.0", "10.1.0.0"}
	for network := range located {
		clients = append(clients, strings.Split(network, "/")[0])
	}

	converted, err := exec.Command(binary, "migrate", "gdnsd", dir).Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, converted)
	}
	n := newNode(t, "node: {data_dir: DATA}\napi: {listen: \"\"}\n"+strings.Replace(string(converted), old, "DNS", 1))
	n.machine = host
	n.start()
	reported := map[string]string{}
	for _, down := range [][]int{nil, {1}, {1, 2}, {2, 3}} {
		states := ""
		for i := 1; i <= 7; i++ {
			address, state := fmt.Sprint("192.0.2.", i), "up"
			if slices.Contains(down, i) {
				state = "down"
			}
			if states += address + " => " + strings.ToUpper(state) + "\n"; reported[address] != state {
				n.rota("report", "all.lb.test/"+address, state)
				reported[address] = state
			}
		}
		write("states", states)
		t.Run(fmt.Sprint("down", down), func(t *testing.T) {
			c := exec.Command(program, "-c", dir, "start")
			c.Dir, c.Stderr = dir, t.Output()
			defer launch(t, host, c).kill()
			for _, name := range names {
				for _, client := range clients {
					var want string
					eventually(t, "gdnsd answers for "+name, func() bool { want = answerForClient(host, old, name, client); return want != "" })
					eventually(t, fmt.Sprintf("%s gets %s for %s", client, want, name), func() bool { return answerForClient(host, n.dns, name, client) == want })
				}
			}
		})
	}
}

// answerForClient returns the data in the answers for A and AAAA, and "" after an error.
func answerForClient(from *machine, server, name, client string) string {
	subnet := &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: net.ParseIP(client)}
	if subnet.Address.To4() == nil {
		subnet.Family = 2
	}
	var data []string
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		m := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(1232, false)
		m.IsEdns0().Option = []dns.EDNS0{subnet}
		var in *dns.Msg
		var err error
		from.within(func() { in, err = dns.Exchange(m, server) })
		if err != nil {
			return ""
		}
		for _, rr := range in.Answer {
			data = append(data, dns.Field(rr, 1))
		}
	}
	slices.Sort(data)
	return strings.Join(data, " ")
}
