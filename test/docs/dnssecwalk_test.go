package docs_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// rota is the hidden primary of Knot. advised gives the parent what rota prints, until one key is left.
const walkBegins = `. "$LABS/dnssec.sh"; export ROTA_CONFIG=rota.yaml
keymgr -t xfr hmac-sha256 | save tsig.key
configure() {
	save rota.yaml <<-END
	node: {data_dir: data}
	api: {listen: ""}
	cluster: {election: raft, listen: "192.0.2.1:7000"}
	keys: {xfr: {file: tsig.key}}
	dns: {listen: "192.0.2.1:53", zones: {$zone: {ns: ns2.$zone, ttl: 2s, soa: {minimum: 2s, refresh: 2s, retry: 1s}, dnssec: $1,
	  parent_servers: 192.0.2.100, transfer: {key: xfr, notify: 192.0.2.2}, records: "ns2 A 192.0.2.2\nwww A 198.51.100.1"}}}
	END
}
edit() { configure "$1" && rota reload; }
run() { rota run --bootstrap 2>>rota.log & rota=$!; await "^$zone" rota dnssec status; }
step() { local ds; ds=$(rota dnssec ds) && parent 2 "$ds" && rota dnssec status >said && ! grep 'waits for' said && cat said; }
advised() { await ': secure' step; }
configure true; run
{
	cat tsig.key
	printf 'remote:\n - id: rota\n   address: 192.0.2.1\n   via: 192.0.2.2\n   key: xfr\nacl:\n - id: rota\n   key: xfr\n   action: notify\n'
	printf 'zone:\n - domain: %s\n   master: rota\n   acl: rota\n' $zone
} | knot 2
await published rota dnssec status; knotd -c 2/conf >secondary.log 2>&1 &
advised && validate && rota cluster snapshot save first.snapshot`

var walkActs = []string{
	`edit false && outlast_caches && edit true`,
	`edit '{algorithm: ed25519}' && await 'published|retiring' rota dnssec status && edit true`,
	`advised && rota dnssec roll $zone && await retiring rota dnssec status`,
	`step || true`,
	`rota cluster snapshot restore first.snapshot --yes --foreign`,
	`kill -9 $rota; mv data/dnssec-keys.json .; rm -r data; run && await 'key that resolvers expect' rota dnssec status && outlast_caches &&
	kill $rota && mv dnssec-keys.json data && run && await 'published|active' rota dnssec status`,
}

// The acts of zonekeys.TestOperatorNeverMakesZoneBogus with real programs, in an order that a seed chooses. Unbound refuses no answer.
func TestOperatorWalkWithUnbound(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	peers.Program(t, "unbound", "unbound")
	peers.Program(t, "knotd", "knot")
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testhelp.Parallel(t)
			s := begin(t)
			do := func(command string) {
				t.Log(command)
				s.do(t, step{at: "the walk", command: command})
			}
			s.must(t, "the start", walkBegins)
			for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(walkActs)) {
				do(walkActs[i])
			}
			do("advised && outlast_caches && ! grep insecure client.log")
		})
	}
}
