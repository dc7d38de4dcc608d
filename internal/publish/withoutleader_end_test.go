package publish

import (
	"encoding/json"
	"testing"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// The reason of this hold does not name `rota apply --force`, but a command must still learn that it helps.
func TestHoldWhileANodeDecidesAloneIsForceable(t *testing.T) {
	const name = rota.Name("www.example.test.")
	w := publishtest.NewestState(t, publishtest.Service(name.Short(), "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
	records := func(data ...string) []rota.RRset {
		return []rota.RRset{{Name: name, Type: rota.TypeA, TTL: 30, Data: data}}
	}
	inDNS, wanted := records("192.0.2.1"), records("192.0.2.1", "192.0.2.2")
	d := desire{state: w.State(), unsettled: true}
	_, held := d.keepWorking(name, inDNS, wanted)
	sent, err := json.Marshal(held)
	if err != nil {
		t.Fatal(err)
	}
	var received []HeldChange
	if err := json.Unmarshal(sent, &received); err != nil || len(received) != 1 || !received[0].Forceable {
		t.Errorf("%s\ngives %+v, %v", sent, received, err)
	}

	d.instructions.released = map[rota.Name]bool{name: true}
	if _, held := d.keepWorking(name, inDNS, wanted); len(held) > 0 {
		t.Errorf("still held after `rota apply --force`: %+v", held)
	}
}
