package selection

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/util/text"
)

// Both servers of a database have both address families, and the replica is drained. The primary fails after an hour,
// and the replica passes the check for the primary a minute later.
func TestDrainedReplicaIsPromoted(t *testing.T) {
	const (
		oldPrimary = "192.0.2.1 2001:db8::1"
		promoted   = "192.0.2.2 2001:db8::2"
		newFormat  = int(feature.PromotionOverridesDrain)
	)
	lostAt := epoch.Add(time.Hour)
	promotedAt := lostAt.Add(time.Minute)
	for _, c := range []struct {
		name      string
		format    int
		failed    string
		runsSince time.Time
		want      string
		first     string // the address whose verdict comes one decision earlier
	}{
		{"it has run all the time", newFormat, oldPrimary, epoch, promoted, ""},
		{"IPv4 passes first", newFormat, oldPrimary, epoch, promoted, "192.0.2.2"},
		{"IPv6 passes first", newFormat, oldPrimary, epoch, promoted, "2001:db8::2"},
		{"a node has the previous release", newFormat - 1, oldPrimary, epoch, oldPrimary, ""},
		{"it has started after the loss", newFormat, oldPrimary, lostAt.Add(time.Second), oldPrimary, ""},
		{"no observing check passes", newFormat, oldPrimary, time.Time{}, oldPrimary, ""},
		{"the primary works", newFormat, "", epoch, oldPrimary, ""},
		{"the primary works over IPv4", newFormat, "2001:db8::1", epoch, "192.0.2.1", ""},
		{"the primary works over IPv6", newFormat, "192.0.2.1", epoch, oldPrimary, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := &rota.Service{Name: "db.example.org.", Safety: rota.DefaultSafety()}
			v.Policy = rota.Policy{ExpectUp: 1, Failback: rota.FailbackStrict}
			primary, replica := endpointsAt(oldPrimary, 1, rota.Up), endpointsAt(promoted, 2, rota.Down)
			for i := range replica {
				replica[i].Override, replica[i].ServesAsLast = &rota.Override{Action: rota.ActionDrain}, true
			}
			var sel *Selection
			decideAt := func(now time.Time) {
				sel = choose(v, slices.Concat(primary, replica), sel, Decision{Now: now, Format: c.format})
			}
			decideAt(epoch)

			for i := range primary {
				if slices.Contains(strings.Fields(c.failed), primary[i].Address.String()) {
					primary[i].Health, primary[i].Since = rota.Down, lostAt
				}
			}
			decideAt(lostAt)

			passAt := func(e *EndpointState, now time.Time) {
				e.Health, e.Since, e.UpSince, e.RunsSince = rota.Up, now, now, c.runsSince
			}
			for i := range replica {
				if replica[i].Address.String() == c.first {
					passAt(&replica[i], promotedAt.Add(-time.Second))
					decideAt(promotedAt.Add(-time.Second))
				}
			}
			for i := range replica {
				if replica[i].Health == rota.Down {
					passAt(&replica[i], promotedAt)
				}
			}
			for _, now := range []time.Time{promotedAt, promotedAt.Add(time.Hour)} {
				decideAt(now)
				got := strings.Join(text.Strings(slices.Concat(sel.V4.Serving(), sel.V6.Serving())), " ")
				if got != c.want {
					t.Errorf("at %s, clients get %s; want %s", now.Format(time.TimeOnly), got, c.want)
				}
			}
		})
	}
}

// endpointsAt returns an endpoint for each address in a text.
func endpointsAt(addresses string, priority uint16, health rota.Status) (out []EndpointState) {
	for field := range strings.FieldsSeq(addresses) {
		a := netip.MustParseAddr(field)
		out = append(out, EndpointState{
			Endpoint: &rota.Endpoint{Address: a, Weight: 1, Priority: priority},
			Address:  a, Family: rota.AddressType(a), Priority: priority, Health: health, Since: epoch,
		})
	}
	return out
}
