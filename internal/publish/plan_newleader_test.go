package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
)

// The records of an endpoint without a new verdict never change.
func TestUnconfirmed(t *testing.T) {
	const name = "www.example.test."
	for _, c := range []struct {
		name        string
		up, down    string // as the state remembers; .9 is a standby
		unconfirmed string
		dns         string // the last octets of the addresses there, or the fallback's name
		want        string
		keep        bool // the last good answer when health is not believed; else the fallback
	}{
		{"all is confirmed", "1 2", "3", "", "1 3", "1 2", false},
		{"it was up, and is not in the DNS", "1 2 3", "", "2", "1 3", "1 3", false},
		{"it was down, and is in the DNS", "1 3", "2", "2", "1 2 3", "1 2 3", false},
		{"another one is dead for sure", "2 3", "1", "2 3", "1 2 3", "2 3", false},
		{"the only one in the DNS is dead for sure", "2 3", "1", "2 3", "1", "1", false},
		{"a standby serves, and the first ones were up", "1 2 3 9", "", "1 2 3", "9", "9", false},
		{"a standby serves beside one that was up", "1 2 3 9", "", "1 2 3", "1 9", "1 9", false},
		{"a standby serves, and the first ones are up for sure", "1 2 3 9", "", "9", "9", "1 2 3", false},
		{"a standby would take over, and was up", "9", "1 2 3", "9", "1 2 3", "1 2 3", false},
		{"all were down", "", "1 2 3 9", "3", "1 2 3", "3", false},
		{"one is down for sure, and the others were, so that health was not believed", "", "1 2 3 9", "1 3 9", "1 3", "1 3", true},
		{"all are down for sure", "", "1 2 3 9", "", "1 2 3", "sorry.example.net.", false},
		{"the fallback answers, and all were up", "1 2 3", "", "1 2 3 9", "sorry.example.net.", "sorry.example.net.", false},
		{"the fallback answers, and one is up for sure", "1 2 3", "", "2 3 9", "sorry.example.net.", "1", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			addresses := func(last string) (out []string) {
				for x := range strings.FieldsSeq(last) {
					out = append(out, "192.0.2."+x)
				}
				return out
			}
			v := publishtest.Service(name, addresses("1 2 3 9")...)
			v.Endpoints[3].Priority = 2
			v.Safety.OnAllDown, v.Safety.Fallback, v.Safety.FailOpenBelow = rota.OnAllDownFallback, "sorry.example.net.", 0.1
			if c.keep {
				v.Safety.OnAllDown = rota.OnAllDownKeep
			}
			w := publishtest.NewSource(t, v).Up(addresses("1 2 3 9")...).Down(addresses(c.down)...)
			d := desire{state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher)), unconfirmed: map[rota.Name][]netip.Addr{}}
			for _, a := range addresses(c.unconfirmed) {
				d.unconfirmed[name] = append(d.unconfirmed[name], netip.MustParseAddr(a))
			}
			set := func(s string) rota.RRset {
				if strings.HasPrefix(s, "sorry") {
					return rota.RRset{Name: name, Type: rota.TypeCNAME, TTL: 30, Data: []string{s}}
				}
				return rota.RRset{Name: name, Type: rota.TypeA, TTL: 30, Data: addresses(s)}
			}
			after := func(d desire) (index, ZonePlan) {
				there := indexOf([]rota.RRset{set(c.dns)})
				p := d.plan("example.test.", provider.Reading{Sets: []rota.RRset{set(c.dns)}})
				for _, x := range p.Changes {
					if there[x.Key()] = x.New; len(x.New.Data) == 0 {
						delete(there, x.Key())
					}
				}
				return there, p
			}
			there, p := after(d)
			if want := set(c.want); len(there) != 1 || !there[want.Key()].Equal(want) {
				t.Errorf("the DNS holds %v, want %v; %v", there, want, p.Reasons)
			}
			d.unconfirmed = nil
			wanted, _ := after(d)
			if waits := fmt.Sprint(there) != fmt.Sprint(wanted); waits != (len(p.Held) > 0) || waits != (len(p.Reasons) > 0) {
				t.Errorf("what waits is not said, or the reverse: %v, %v", p.Held, p.Reasons)
			}
		})
	}
}

// An old verdict is never written, however long the wait. A new one is written at once.
func TestUnconfirmedForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2"), publishtest.Service("free.example.test", "192.0.2.3")).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
		f := newFake(t)
		f.put("www.example.test.", rota.TypeA, "192.0.2.1")
		var mu sync.Mutex // guards open
		open := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
		o := defaultOptions(w, f)
		o.UnconfirmedEndpoints = func(n rota.Name) []netip.Addr {
			mu.Lock()
			defer mu.Unlock()
			if n == "www.example.test." {
				return open
			}
			return nil
		}
		r := run(t, o, 1)
		defer r.stop()
		time.Sleep(24 * time.Hour)
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
			t.Errorf("from memory alone %v was published", got)
		}
		if got := f.data("free.example.test.", rota.TypeA); len(got) != 1 {
			t.Errorf("the other service has %v, want its address", got)
		}
		mu.Lock()
		open = open[:1]
		mu.Unlock()
		w.News()
		time.Sleep(2 * time.Second)
		if got := f.data("www.example.test.", rota.TypeA); len(got) != 2 {
			t.Errorf("after somebody looked it has %v, want both addresses", got)
		}
	})
}
