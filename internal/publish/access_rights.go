package publish

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// servicesPerTrial limits a round in a large zone. The next round continues with the following services.
const servicesPerTrial = 500

// serviceRights is what trials have found about the services of one zone.
type serviceRights struct {
	last    rota.Name                      // the service that was tried last
	refused map[rota.Name]*provider.Reason // by service; never changed once Access has it
}

// tryRights asks the name server for the right to send the updates of a zone's services. The refusal of some services
// is kept in Access and is no error, because the other services still fail over.
func (p *Publisher) tryRights(ctx context.Context, checker provider.RightChecker, zone rota.Name) error {
	before := p.o.Access.rightsIn(zone)
	st := p.o.Source.State()
	names := p.servicesIn(st, zone)
	var updates []Update
	for _, name := range namesAfter(names, before.last, servicesPerTrial) {
		updates = append(updates, UpdateOf(st.Service(name), zone, p.o.Registry))
	}
	refusals, tried, err := CheckUpdates(ctx, checker, zone, updates)
	if err != nil {
		return err
	}
	after := serviceRights{refused: map[rota.Name]*provider.Reason{}}
	for name, reason := range before.refused {
		if _, exists := slices.BinarySearch(names, name); exists {
			after.refused[name] = reason
		}
	}
	for _, u := range updates[:tried] {
		delete(after.refused, u.Service)
		after.last = u.Service
	}
	for _, r := range refusals {
		if st.Service(r.Service).Zone == "" {
			// The name may belong to a child zone that is not known yet, for which this zone needs no grant.
			if actual, err := p.askForZone(ctx, r.Service); err == nil && actual != zone {
				continue
			}
		}
		after.refused[r.Service] = r.Reason
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	p.o.Access.change(zone, func(z *zoneAccess) { z.rights = after })
	if len(names) > 0 && len(after.refused) == len(names) {
		return after.refused[names[0]]
	}
	return nil
}

// servicesIn returns the names of this publisher's services in a zone, sorted.
func (p *Publisher) servicesIn(st *state.State, zone rota.Name) (names []rota.Name) {
	known := p.o.Access.knownZones()
	known[zone] = true
	for v := range st.ServiceList().Like(p.publishes) {
		if assumedZone(v, known) == zone {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return names
}

// namesAfter returns at most limit of the sorted names. It begins after last, and continues with the first name.
func namesAfter(names []rota.Name, last rota.Name, limit int) []rota.Name {
	next, found := slices.BinarySearch(names, last)
	if found {
		next++
	}
	return slices.Concat(names[next:], names[:next])[:min(len(names), limit)]
}

func (a *Access) rightsIn(zone rota.Name) serviceRights {
	a.mu.Lock()
	defer a.mu.Unlock()
	if z := a.zones[zone]; z != nil {
		return z.rights
	}
	return serviceRights{}
}

// refusedServices returns AccessReport.Refused. a.mu must be held.
func (a *Access) refusedServices() (out []*provider.Reason) {
	for _, z := range a.zones {
		if z.trial == nil { // otherwise the fault of the zone covers its services
			out = slices.AppendSeq(out, maps.Values(z.rights.refused))
		}
	}
	slices.SortFunc(out, func(x, y *provider.Reason) int { return cmp.Compare(x.Name, y.Name) })
	return out
}

const (
	// maxTrialKeys keeps a trial within one UPDATE of 64 KiB, even if all names have the maximum length.
	maxTrialKeys = 200
	// maxRefusals ends a trial early, because each refusal takes several requests and leaves lines in the server's log.
	maxRefusals = 10
)

// Update is the RRsets that rota may have to change for one service, without the fence. A name server refuses a whole
// update if the key lacks the right to one of its RRsets.
type Update struct {
	Service rota.Name
	Keys    []rota.Key
}

// UpdateOf returns the update of a service in a zone. It has only the types that the service uses, because a key needs
// no right to the others. A nil Registry adds no records of ownership.
func UpdateOf(v *rota.Service, zone rota.Name, r *Registry) Update {
	u := Update{Service: v.Name}
	add := func(name rota.Name, t rota.Type) {
		k := rota.Key{Name: name, Type: t}
		if len(u.Keys) >= maxTrialKeys || !name.In(zone) || slices.Contains(u.Keys, k) {
			return
		}
		u.Keys = append(u.Keys, k)
		if r == nil {
			return
		}
		if owner, err := (registry{prefix: cmp.Or(r.Prefix, DefaultPrefix), zone: zone}).key(k); err == nil {
			u.Keys = append(u.Keys, owner)
		}
	}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		switch {
		case e.Alias:
			add(v.Name, rota.TypeCNAME)
		case e.Address.IsValid() && e.Address.Zone() == "":
			add(v.Name, rota.AddressType(e.Address))
		}
	}
	if v.Safety.Fallback != "" {
		add(v.Name, rota.TypeCNAME)
	}
	if v.Records != nil && v.Records.HTTPS != nil {
		add(v.Name, rota.TypeHTTPS)
	}
	if v.HasSRVNames() {
		for _, srv := range v.Records.SRV {
			add(srv.Owner(v.Name), rota.TypeSRV)
		}
		for _, target := range v.SRVTargets() {
			add(target.Name, target.Type)
		}
	}
	return u
}

// Refusal says that a name server would refuse the update of a service.
type Refusal struct {
	Service rota.Name
	Keys    []rota.Key // that are refused; empty: each RRset is allowed alone, as by separate rules of Knot
	Reason  *provider.Reason
}

// CheckUpdates asks a name server whether it would accept each update together with the fence. It writes nothing. If
// all is allowed, one request covers many services.
//
// tried is the number of updates, from the first, that have a result. It is less than all after maxRefusals. The error
// means that nothing can be written to the zone: the fence is refused, or the server has not answered.
func CheckUpdates(
	ctx context.Context, checker provider.RightChecker, zone rota.Name, updates []Update,
) (refusals []Refusal, tried int, err error) {
	c := rightsCheck{checker: checker, zone: zone, fence: provider.FenceKey(zone)}
	if err := checker.CheckRight(ctx, zone, c.fence); err != nil {
		if reason := provider.ReasonOf(err); reason.Disallowed() {
			return nil, 0, refusedKeys(reason, []rota.Key{c.fence})
		}
		return nil, 0, err
	}
	err = c.check(ctx, updates)
	return c.refusals, c.tried, err
}

// rightsCheck is the state of CheckUpdates.
type rightsCheck struct {
	checker  provider.RightChecker
	zone     rota.Name
	fence    rota.Key
	refusals []Refusal
	tried    int
}

// check tries the updates in one request. If they are too many or are refused, it tries each half.
func (c *rightsCheck) check(ctx context.Context, updates []Update) error {
	if len(c.refusals) == maxRefusals {
		return nil
	}
	var keys []rota.Key
	for _, u := range updates {
		keys = append(keys, u.Keys...)
	}
	if len(keys) == 0 {
		c.tried += len(updates)
		return nil
	}
	if len(keys) <= maxTrialKeys || len(updates) == 1 {
		refused, err := c.ask(ctx, append(keys, c.fence)...)
		switch {
		case err != nil:
			return err
		case refused == nil:
			c.tried += len(updates)
			return nil
		case len(updates) == 1:
			return c.explain(ctx, updates[0], refused)
		}
	}
	half := len(updates) / 2
	if err := c.check(ctx, updates[:half]); err != nil {
		return err
	}
	return c.check(ctx, updates[half:])
}

// ask returns a reason if the server denies the right, and an error for any other failure.
func (c *rightsCheck) ask(ctx context.Context, keys ...rota.Key) (*provider.Reason, error) {
	err := c.checker.CheckRight(ctx, c.zone, keys...)
	if err != nil && provider.ReasonOf(err).Disallowed() {
		return provider.ReasonOf(err), nil
	}
	return nil, err
}

// explain finds the first RRsets because of which an update was refused.
func (c *rightsCheck) explain(ctx context.Context, u Update, why *provider.Reason) error {
	const shown = 3
	r := Refusal{Service: u.Service}
	for _, k := range u.Keys {
		refused, err := c.ask(ctx, k)
		if err != nil {
			return err
		}
		if refused != nil {
			r.Keys = append(r.Keys, k)
		}
		if len(r.Keys) == shown {
			break
		}
	}
	r.Reason = refusedKeys(why, r.Keys)
	r.Reason.Name = u.Service
	c.refusals = append(c.refusals, r)
	c.tried++
	return nil
}

// refusedKeys adds to the answer of a server which RRsets it was about.
func refusedKeys(why *provider.Reason, keys []rota.Key) *provider.Reason {
	out := *why
	if len(keys) == 0 {
		out.Text = "the key may change each record alone, but not together with the fence record: " + why.Text
		out.Advice = "allow all names and types of the update in one rule"
		return &out
	}
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = fmt.Sprintf("%s %v", k.Name.Short(), k.Type)
	}
	out.Text = "the key may not change " + strings.Join(names, ", ") + ": " + why.Text
	return &out
}
