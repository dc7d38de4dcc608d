package membership

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

func TestLimitsOfFactsHideNoFailure(t *testing.T) {
	public := netip.MustParseAddr("198.51.100.1")
	own := readiness.Node{Writes: map[string]readiness.Evidence{"z": {Result: readiness.Fails, Text: strings.Repeat("refused ", 200)}}}
	for i := range 100 {
		own.Addresses = append(own.Addresses, netip.AddrFrom4([4]byte{172, 17, byte(i), 1}))
		own.Writes[fmt.Sprintf("p%02d", i)] = readiness.Evidence{Result: readiness.Holds}
	}
	own.Addresses = append(own.Addresses, public)
	sent := factsToSend(own)
	if b, _ := json.Marshal(sent); len(b) > 900 {
		t.Errorf("the facts have %d bytes", len(b))
	}
	got := otherNodeFacts(cluster.Member{Name: "fra"}, sent)
	if !slices.Contains(got.Addresses, public) || got.Writes["z"].Result != readiness.Fails || got.Writes["p99"].Result == readiness.Holds {
		t.Errorf("another node receives %+v", got)
	}
}

func TestLongFactEndsWithAWholeWord(t *testing.T) {
	long := readiness.Evidence{Result: readiness.Fails, Text: strings.Repeat("denied ", 200)}
	sent := factsToSend(readiness.Node{Uplink: &long, Writes: map[string]readiness.Evidence{"bind": long}})
	for _, text := range []string{sent.Uplink.Text, sent.Writes["bind"].Text} {
		if !strings.HasSuffix(text, " denied …") {
			t.Errorf("another node receives %q", text)
		}
	}
}

func TestOnlyTheClusterAddressOfASilentNodeIsKnown(t *testing.T) {
	silent := otherNodeFacts(cluster.Member{Name: "fra"}, nil)
	for address, want := range map[string]string{"192.0.2.2:3648": "[192.0.2.2]", "127.0.0.1:3648": "[]", "fra.example.org:3648": "[]"} {
		if got := fmt.Sprint(withClusterAddress(silent.Addresses, address)); got != want || len(silent.Writes) > 0 {
			t.Errorf("at %s, it has the addresses %s and the writes %v", address, got, silent.Writes)
		}
	}
}

func TestTimeoutOfAnotherNodeDoesNotBlameItsCredentials(t *testing.T) {
	sent := factsToSend(readiness.Node{Writes: map[string]readiness.Evidence{
		"silent":   {Result: readiness.Fails, Passing: true},
		"refusing": {Result: readiness.Fails},
	}})
	writes := otherNodeFacts(cluster.Member{}, sent).Writes
	if !strings.Contains(writes["silent"].Cure, "connection") || writes["refusing"].Cure != "" {
		t.Errorf("got %+v", writes)
	}
}
