package register

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// DNS is an authoritative server. Each method has its own timeout.
type DNS interface {
	// Zone returns the zone of a name, or ErrNoZone if the server has none.
	Zone(ctx context.Context, name rota.Name) (rota.Name, error)

	// Read returns the RRsets of the keys, and CNAME records at their names. If one cannot be read, it returns an
	// error.
	Read(ctx context.Context, zone rota.Name, keys []rota.Key) ([]rota.RRset, error)

	// Swap applies all changes in one transaction, if the zone still has every Old and every RRset in require (without
	// data: must be absent). Otherwise it applies none and returns ErrChanged. Without changes it only checks whether an
	// update would be accepted.
	Swap(ctx context.Context, zone rota.Name, require []rota.RRset, changes []rota.Change) error
}

// Errors that tell what to do next.
var (
	ErrNoZone  = errors.New("the server holds no zone for it")
	ErrChanged = errors.New("somebody else changes the same records at the same time")
	ErrAgain   = errors.New("this may pass") // no answer, or unknown whether the update was applied
)

// Job describes the records of one host. Template, Host and DNS are required.
type Job struct {
	DNS      DNS
	Template *rota.RegisterTemplate // TTLs come from Service.TTL; publishers and leases are ignored
	Host     string
	// Addresses of the host. If Whole is false and there is no address of a type (A or AAAA), the records of that type
	// stay.
	Addresses []netip.Addr
	Whole     bool

	// Fence returns the key of the record that marks a zone written by a rota cluster. Such a zone is changed only if
	// Beside is true, which means that the cluster uses other names there.
	Fence  func(zone rota.Name) rota.Key
	Beside bool

	DryRun   bool          // compute the changes without writing them
	Patience time.Duration // how long to try again after conflicts or missing answers; 0: DefaultPatience
}

// DefaultPatience is the default of Job.Patience.
const DefaultPatience = 30 * time.Second

// Update has the changes of one zone in one transaction, written or, with DryRun, only computed.
type Update struct {
	Zone    rota.Name     `json:"zone"`
	Changes []rota.Change `json:"changes"`
}

// Result is the result of a job.
type Result struct {
	Host      string       `json:"host"`              // first label, in lower case
	Record    rota.Name    `json:"record,omitempty"`  // name of the host
	Service   rota.Name    `json:"service,omitempty"` // name of its service
	Addresses []netip.Addr `json:"addresses"`
	Updates   []Update     `json:"updates"` // in the order of writing; empty: there was nothing to change
	Notes     []string     `json:"notes"`   // what was left out, and why
}

// Register writes the records of the host. Its own name gets exactly these addresses. Its service gets them too and
// loses the former addresses of the host; addresses of other hosts stay. The PTR record of each address points to the
// host, unless it points to a name that no host can have.
//
// A new service gets the TTL of the template, an existing one keeps its own. Each zone is changed in one transaction.
// PTR records of former addresses are removed first, since later nothing shows which ones they were. Then the forward
// zone is written, then the reverse zones. After an error the same call continues the work.
func (j Job) Register(ctx context.Context) (Result, error) { return j.run(ctx, true) }

// Deregister removes the host's own records, its addresses from the service, and their PTR records.
func (j Job) Deregister(ctx context.Context) (Result, error) { return j.run(ctx, false) }

// runningJob is the state of a job.
type runningJob struct {
	Job
	registering bool // false: it deregisters
	result      Result
}

func (j Job) run(ctx context.Context, in bool) (Result, error) {
	w := &runningJob{Job: j, registering: in}
	parts, service, record, err := j.Template.Names(j.Host)
	if err != nil {
		return Result{}, err
	}
	if service == "" && record == "" {
		return Result{}, errors.New("the host would have neither a service nor a record of its own: say which")
	}
	w.result = Result{Host: parts.Host, Record: record, Service: service, Addresses: slices.Clone(j.Addresses), Updates: []Update{}, Notes: []string{}}
	slices.SortFunc(w.result.Addresses, netip.Addr.Compare)
	w.result.Addresses = slices.Compact(w.result.Addresses)
	for _, a := range w.result.Addresses {
		if err := rota.CheckPublishable(a); err != nil {
			return Result{}, err
		}
	}
	if in && len(w.result.Addresses) == 0 {
		return Result{}, errors.New("no address to register")
	}
	if j.Patience == 0 {
		j.Patience = DefaultPatience
	}
	deadline := time.Now().Add(j.Patience)
	pause := 25 * time.Millisecond
	for agreed := 0; ; {
		err := w.round(ctx)
		switch {
		case err == errWritten:
			if agreed++; agreed == maxUnconfirmed {
				return w.result, errors.New("the server accepts the update, but does not apply it: check for other records of these names, or a policy of the server")
			}
			continue
		case !errors.Is(err, ErrChanged) && !errors.Is(err, ErrAgain):
			return w.result, err
		case time.Now().Add(pause).After(deadline):
			return w.result, fmt.Errorf("given up after %v: %w", j.Patience, err)
		}
		select {
		case <-ctx.Done():
			return w.result, errors.Join(ctx.Err(), err)
		case <-time.After(pause/2 + rand.N(pause)):
		}
		pause = min(2*pause, time.Second)
	}
}

// maxUnconfirmed is how many accepted updates may have no effect before the job fails.
const maxUnconfirmed = 4

// errWritten means that a round wrote all its changes, which are not yet read back.
var errWritten = errors.New("written, and not yet read back")

// round reads, computes the changes and writes them, once. It returns nil if nothing had to change.
func (w *runningJob) round(ctx context.Context) error {
	p := &plan{runningJob: w, zones: map[rota.Name]*update{}}
	w.result.Notes = []string{}
	if err := p.build(ctx); err != nil {
		return err
	}
	steps := p.steps()
	if w.DryRun {
		w.result.Updates = []Update{}
		for _, s := range steps {
			w.result.Updates = append(w.result.Updates, Update{s.zone, s.changes})
		}
		return nil
	}
	if len(steps) == 0 {
		return nil
	}
	if w.registering && len(steps) > 1 {
		// Check first that all zones accept updates, so that no host is registered in only some of them. Deregister
		// removes what it can.
		for _, s := range steps {
			if err := w.DNS.Swap(ctx, s.zone, s.expected(), nil); err != nil {
				return fmt.Errorf("zone %s: %w", s.zone.Short(), err)
			}
		}
	}
	var failed, final []error
	for _, s := range steps {
		err := w.DNS.Swap(ctx, s.zone, s.require, s.changes)
		if err == nil {
			w.result.Updates = append(w.result.Updates, Update{s.zone, s.changes})
			continue
		}
		err = fmt.Errorf("zone %s: %w", s.zone.Short(), err)
		failed = append(failed, err)
		if !errors.Is(err, ErrChanged) && !errors.Is(err, ErrAgain) {
			final = append(final, err)
		}
		if s.forward {
			break
		}
	}
	switch {
	case len(final) > 0:
		return errors.Join(final...)
	case len(failed) > 0:
		return errors.Join(failed...)
	}
	return errWritten
}

// update has the changes of one zone.
type update struct {
	zone            rota.Name
	require         []rota.RRset
	changes         []rota.Change
	forward         bool // has the host or its service
	removesPointers bool // removes PTR records of former addresses
}

// expected returns all RRsets that the update depends on.
func (u *update) expected() []rota.RRset {
	out := slices.Clone(u.require)
	for _, c := range u.changes {
		out = append(out, c.Old)
	}
	return out
}

// plan has the updates of all zones.
type plan struct {
	*runningJob
	zones map[rota.Name]*update
	order []*update
}

// zone returns the update for a zone. The first time it checks whether the zone may be written.
func (p *plan) zone(ctx context.Context, name rota.Name) (*update, error) {
	if u := p.zones[name]; u != nil {
		return u, nil
	}
	u := &update{zone: name}
	if !p.Beside {
		fence := p.Fence(name)
		sets, err := p.DNS.Read(ctx, name, []rota.Key{fence})
		if err != nil {
			return nil, fmt.Errorf("zone %s: %w", name.Short(), err)
		}
		if s := find(sets, fence); len(s.Data) > 0 {
			return nil, &ZoneOwnedError{Zone: name, Mark: s}
		}
		u.require = append(u.require, rota.RRset{Name: fence.Name, Type: fence.Type})
	}
	p.zones[name] = u
	p.order = append(p.order, u)
	return u, nil
}

// ZoneOwnedError is the error for a zone that a rota cluster writes.
type ZoneOwnedError struct {
	Zone rota.Name
	Mark rota.RRset // the record that shows it
}

func (k *ZoneOwnedError) Error() string {
	return fmt.Sprintf("zone %s is kept by rota, as its record %s says (%s): nothing is written", k.Zone.Short(), k.Mark.Key(),
		text.CleanReason("%s", strings.Join(k.Mark.Data, " ")))
}

// steps returns the updates that have changes, in the order of writing.
func (p *plan) steps() []*update {
	out := slices.DeleteFunc(p.order, func(u *update) bool { return len(u.changes) == 0 })
	rank := func(u *update) int {
		switch {
		case u.removesPointers && !u.forward:
			return 0
		case u.forward:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(out, func(a, b *update) int { return rank(a) - rank(b) })
	return out
}

// build reads the records and computes all changes.
func (p *plan) build(ctx context.Context) error {
	t, own := p.Template, p.result.Addresses
	formerAddresses := map[rota.Type][]netip.Addr{} // of the host's own name
	if p.result.Record != "" {
		u, sets, err := p.readForward(ctx, p.result.Record, t.HostZone)
		if err != nil {
			return err
		}
		for _, k := range families {
			have := find(sets, rota.Key{Name: p.result.Record, Type: k})
			formerAddresses[k] = addresses(have)
			switch mine := ofFamily(own, k); {
			case !p.registering:
				u.setData(have, nil, 0)
			case len(mine) > 0 || p.Whole:
				u.setData(have, texts(mine), t.Service.TTL)
			}
		}
	}
	removed := map[rota.Type][]netip.Addr{}
	for _, k := range families {
		mine := ofFamily(own, k)
		switch {
		case !p.registering:
			removed[k] = union(formerAddresses[k], mine)
		case len(mine) > 0 || p.Whole:
			removed[k] = immutable.Except(formerAddresses[k], mine)
		}
	}
	if p.result.Service != "" {
		u, sets, err := p.readForward(ctx, p.result.Service, t.Service.Zone)
		if err != nil {
			return err
		}
		for _, k := range families {
			have := find(sets, rota.Key{Name: p.result.Service, Type: k})
			ttl := have.TTL
			if len(have.Data) == 0 {
				ttl = t.Service.TTL
			}
			want := immutable.Except(addresses(have), removed[k])
			if p.registering {
				want = union(want, ofFamily(own, k))
			}
			u.setData(have, texts(want), ttl)
		}
	}
	if p.result.Record == "" {
		return nil
	}
	for _, k := range families {
		for _, a := range removed[k] {
			if err := p.pointer(ctx, a, false); err != nil {
				return err
			}
		}
	}
	if p.registering {
		for _, a := range own {
			if err := p.pointer(ctx, a, true); err != nil {
				return err
			}
		}
	}
	return nil
}

var families = []rota.Type{rota.TypeA, rota.TypeAAAA}

// readForward reads the addresses of the host's name or of its service.
func (p *plan) readForward(ctx context.Context, name, zone rota.Name) (*update, []rota.RRset, error) {
	if zone == "" {
		var err error
		if zone, err = p.DNS.Zone(ctx, name); err != nil {
			return nil, nil, fmt.Errorf("zone of %s: %w", name.Short(), err)
		}
	}
	if !name.In(zone) {
		return nil, nil, fmt.Errorf("%s is not in the zone %s", name.Short(), zone.Short())
	}
	u, err := p.zone(ctx, zone)
	if err != nil {
		return nil, nil, err
	}
	u.forward = true
	sets, err := p.DNS.Read(ctx, zone, []rota.Key{{Name: name, Type: rota.TypeA}, {Name: name, Type: rota.TypeAAAA}})
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name.Short(), err)
	}
	if c := find(sets, rota.Key{Name: name, Type: rota.TypeCNAME}); len(c.Data) > 0 {
		return nil, nil, fmt.Errorf("%s is a CNAME to %s: nothing is written; remove it, or choose another name", name.Short(),
			text.CleanReason("%s", strings.Join(c.Data, " ")))
	}
	u.requireNoCNAME(name)
	return u, sets, nil
}

// requireNoCNAME lets the update fail if there is a CNAME record at the name. Servers accept other records beside one,
// and then ignore them.
func (u *update) requireNoCNAME(name rota.Name) {
	u.require = append(u.require, rota.RRset{Name: name, Type: rota.TypeCNAME})
}

// setData adds the change of an RRset, if there is one.
func (u *update) setData(have rota.RRset, data []string, ttl uint32) {
	want := rota.RRset{Name: have.Name, Type: have.Type, TTL: ttl, Data: data}
	u.changes = append(u.changes, rota.Diff([]rota.RRset{have}, []rota.RRset{want})...)
}

// maxAlias limits the CNAME records that are followed to a PTR record (RFC 2317 uses one).
const maxAlias = 4

// pointer adds the change of the PTR record of an address. If wanted, it must point to the host, else it must not.
func (p *plan) pointer(ctx context.Context, a netip.Addr, wanted bool) error {
	r, name, ok := p.Template.Pointer(a)
	if !ok {
		if len(p.Template.Reverse) > 0 && wanted {
			p.result.Notes = append(p.result.Notes, fmt.Sprintf("no pointer for %s: it is in none of the reverse zones", a))
		}
		return nil
	}
	zone := r.Zone
	for range maxAlias {
		if zone == "" {
			var err error
			if zone, err = p.DNS.Zone(ctx, name); errors.Is(err, ErrNoZone) && r.Zone == "" {
				p.result.Notes = append(p.result.Notes, fmt.Sprintf("no pointer for %s: the server has no zone for %s", a, name.Short()))
				return nil
			} else if err != nil {
				return fmt.Errorf("zone of %s: %w", name.Short(), err)
			}
		}
		sets, err := p.DNS.Read(ctx, zone, []rota.Key{{Name: name, Type: rota.TypePTR}})
		if err != nil {
			return fmt.Errorf("%s: %w", name.Short(), err)
		}
		if c := find(sets, rota.Key{Name: name, Type: rota.TypeCNAME}); len(c.Data) > 0 {
			if name, err = rota.ParseName(c.Data[0]); err != nil {
				return err
			}
			zone = ""
			continue
		}
		u, err := p.zone(ctx, zone)
		if err != nil {
			return err
		}
		have := find(sets, rota.Key{Name: name, Type: rota.TypePTR})
		if wanted {
			next, others := rota.MergePointers([]rota.RegisterTemplate{*p.Template}, have.Data, []string{p.result.Record.String()})
			if len(others) == len(next) {
				p.result.Notes = append(p.result.Notes, fmt.Sprintf("%s points to %s, which is not a host name of the pattern %s, so this pointer stays; remove it if it should point to %s",
					a, text.CleanReason("%s", strings.Join(others, " ")), p.Template.HostName, p.result.Record.Short()))
				return nil
			}
			u.requireNoCNAME(name)
			u.setData(have, next, p.Template.Service.TTL)
			return nil
		}
		if left := immutable.Except(have.Data, []string{p.result.Record.String()}); len(left) < len(have.Data) {
			u.removesPointers = true
			u.setData(have, left, have.TTL)
		}
		return nil
	}
	return fmt.Errorf("the pointer of %s leads through more than %d CNAMEs", a, maxAlias)
}

// find returns the RRset of a key, without data if there is none.
func find(sets []rota.RRset, k rota.Key) rota.RRset {
	for _, s := range sets {
		if s.Key() == k {
			return s
		}
	}
	return rota.RRset{Name: k.Name, Type: k.Type}
}

func addresses(s rota.RRset) []netip.Addr {
	var out []netip.Addr
	for _, d := range s.Data {
		if a, err := netip.ParseAddr(d); err == nil {
			out = append(out, a)
		}
	}
	return out
}

func ofFamily(all []netip.Addr, t rota.Type) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return a.Is4() != (t == rota.TypeA) })
}

func texts(all []netip.Addr) []string {
	var out []string
	for _, a := range all {
		out = append(out, a.String())
	}
	return out
}

func union[T comparable](a, b []T) []T { return append(immutable.Except(a, b), b...) }
