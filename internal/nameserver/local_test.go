package nameserver

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The service has SRV records, because their targets are names that come and go in the index and in the NSEC chain.
func TestLocalCopyIsSignedButNotTransferred(t *testing.T) {
	p, www := newPrimary(t, true), service("www.example.org", "192.0.2.1", "192.0.2.2")
	www.Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
	p.configure(www)
	committed := judge(t, p.st.Load())
	use := func(st *state.State, addresses int) {
		t.Helper()
		p.st.Store(st)
		p.Refresh()
		restarted, err := readJournal(storedBy(t, p.Server), 1, p.options().PrivateKeys)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*Server{p.Server, restarted} {
			diff(t, "addresses", len(askSecure(t, s, "www.example.org.", dns.TypeA).Answer)-1, addresses)
			askSecure(t, s, "zz.www.example.org.", dns.TypeA)
		}
		diff(t, "the journal is marked", bytes.Contains(storedBy(t, p.Server), []byte("\n"+journalLocal)), st.IsLocal())
	}
	use(committed, 2)
	zone, serial := p.dump(), p.serial()

	drain := state.Event{Kind: state.EventOverride, ID: "1", Index: committed.Index() + 1, At: p.at, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: www.Name, Address: netip.MustParseAddr("192.0.2.1")}, Action: rota.ActionDrain, Set: p.at, Expires: p.at.Add(time.Hour),
	}}}
	var local leader.Local
	if err := local.Order(committed, drain); err != nil {
		t.Fatal(err)
	}
	use(local.State(), 1)
	diff(t, "AXFR", p.dump(), zone)

	use(apply(t, committed, drain), 1)
	diff(t, "IXFR", applyIXFR(t, zone, p.transfer(ixfrQuery(serial))), p.dump())
}
