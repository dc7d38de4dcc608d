package witness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// ErrUnwatched means that no subject has the name.
var ErrUnwatched = errors.New("no watched zone has this name")

// Ask asks all servers for a name now, over UDP and TCP, and the configured public resolvers. If gone is set, such as
// to an address, it checks that no server answers this data any more. If nobody has watched that data before, it counts
// as removed now, so the result is never too early for caches. In a hidden zone no server can confirm that, so the
// caller must have read the publisher's DNS first. The error is ErrUnwatched or that of ctx.
func (w *Witness) Ask(ctx context.Context, name rota.Name, gone string) ([]Propagation, error) {
	var out []Propagation
	for _, z := range w.watched() {
		if keys := z.keysOf(name); len(keys) > 0 {
			out = append(out, z.ask(ctx, name, keys, gone))
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: %w", name.Short(), ErrUnwatched)
	}
	return out, ctx.Err()
}

// keysOf returns the RRsets of a name.
func (z *zone) keysOf(name rota.Name) []rota.Key {
	z.mu.Lock()
	defer z.mu.Unlock()
	i, _ := slices.BinarySearchFunc(z.keys, rota.Key{Name: name}, compareKeys)
	var out []rota.Key
	for ; i < len(z.keys) && z.keys[i].Name == name; i++ {
		out = append(out, z.keys[i])
	}
	return out
}

// trackForAsk asks for all changes of the keys, not only a sample, and adds the data to be checked as removed.
func (z *zone) trackForAsk(keys []rota.Key, gone string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	now := time.Now()
	for _, k := range keys {
		f := z.tracked[k]
		e := z.expected(k)
		if f == nil && gone != "" && e != nil {
			f = &trackedChange{Change: Change{Publisher: z.id.publisher, Zone: z.id.zone, Expect: *e}, heardAt: now, visible: now, shownAt: map[path]time.Time{}, truncated: map[path]bool{}}
			z.tracked[k] = f
		}
		if f == nil {
			continue
		}
		z.endWait(f)
		if f.sampled = true; f.visible.IsZero() {
			z.await(f)
		}
		if gone == "" || f.removal(gone) != nil || !fitsType(k.Type, gone) || slices.Contains(f.Expect.Data, gone) {
			continue
		}
		if len(f.removed) >= maxRemoved { // data that was only added by Ask may be forgotten
			i := slices.IndexFunc(f.removed, func(l *removedData) bool { return l.byRequest })
			if i < 0 {
				continue
			}
			f.removed = slices.Delete(f.removed, i, i+1)
		}
		f.removed = append(f.removed, &removedData{data: gone, ttl: f.Expect.TTL, byRequest: true, goneAt: map[path]time.Time{}})
	}
}

// removal returns the removal of some data, or nil.
func (f *trackedChange) removal(data string) *removedData {
	for _, l := range f.removed {
		if l.data == data && !l.ttlChanged {
			return l
		}
	}
	return nil
}

// assumeWritten counts data as removed by the publisher from now on, if the zone is hidden and no earlier time is known.
func (z *zone) assumeWritten(keys []rota.Key, gone string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, k := range keys {
		if f := z.tracked[k]; f != nil && z.isHidden() {
			if l := f.removal(gone); l != nil && l.writtenAt.IsZero() {
				l.writtenAt = time.Now()
			}
		}
	}
}

// fitsType reports whether data is possible for a record type.
func fitsType(t rota.Type, data string) bool {
	a, err := netip.ParseAddr(data)
	switch t {
	case rota.TypeA:
		return err == nil && a.Is4()
	case rota.TypeAAAA:
		return err == nil && a.Is6()
	case rota.TypeHTTPS:
		return false
	}
	return err != nil
}

func (z *zone) ask(ctx context.Context, name rota.Name, keys []rota.Key, gone string) Propagation {
	z.trackForAsk(keys, gone)
	z.assumeWritten(keys, gone)
	z.askParentSoon()
	z.mu.Lock()
	out := Propagation{Name: name.Short(), Publisher: z.id.publisher, Zone: z.id.zone.Short(), At: time.Now()}
	resolvers, secondaries := z.subject.Resolvers, z.subject.Secondaries
	servers := slices.SortedFunc(maps.Values(z.servers), func(a, b *serverState) int { return a.Addr.Compare(b.Addr) })
	for _, k := range keys {
		if e := z.expected(k); e != nil {
			out.Want = append(out.Want, Wanted{Type: e.Type, Data: e.Data, TTL: e.TTL, Some: e.Some})
		}
	}
	z.mu.Unlock()
	var wg sync.WaitGroup
	views := make([][]ServerView, 2*len(servers))
	for i, s := range servers {
		for j, t := range []Transport{UDP, TCP} {
			wg.Go(func() { views[2*i+j] = z.askServer(ctx, s, t, keys) })
		}
	}
	public := make([][]ServerView, len(resolvers))
	for i, r := range resolvers {
		if at, err := netip.ParseAddrPort(r); err == nil {
			wg.Go(func() { public[i] = z.askResolver(ctx, at, keys) })
		}
	}
	copies := make([][]ServerView, len(secondaries))
	for i, a := range secondaries {
		wg.Go(func() { copies[i] = z.askSecondary(ctx, Server{Addr: a}, keys) })
	}
	wg.Wait()
	out.Views, out.Public = slices.Concat(views...), slices.Concat(public...)
	z.checkResolver(ctx)
	status := z.status()
	if out.Hidden = status.Hidden; out.Hidden {
		hideAnswers(out.Views)
	}
	out.Findings, out.Blind, out.Notes = status.Findings, status.Blind, status.Notes
	out.Denials = slices.DeleteFunc(status.Denials, func(d Denial) bool { return d.Name != out.Name })
	z.mu.Lock()
	defer z.mu.Unlock()
	out.Blind = append(out.Blind, z.parent.unseen...)
	out.Everywhere = len(out.Views) > 0 && len(z.notAsked()) == 0 && !z.delegation.Partial && !z.answeredElsewhere(keys)
	for _, o := range z.notAsked() {
		out.Blind = append(out.Blind, o+" is not asked by this node")
	}
	for i, asked := range servers {
		s := z.servers[asked.Addr]
		if s == nil || asked.Origin && slices.ContainsFunc(z.publicServers(), func(m *serverState) bool { return !m.Origin }) {
			continue
		}
		for _, v := range slices.Concat(views[2*i], views[2*i+1]) {
			out.Everywhere = out.Everywhere && (v.Agrees || v.Cut || v.Trouble != "" && !s.hasNoAnswer())
		}
	}
	for _, k := range keys {
		if f := z.tracked[k]; f != nil {
			z.describeChange(f, &out)
		}
	}
	for i, a := range secondaries {
		addSecondary(&out, a, copies[i])
	}
	return out
}

// askSecondary returns the answers of a secondary, and notes which removed data it lacks. The result is nil if it does not answer for the zone.
func (z *zone) askSecondary(ctx context.Context, s Server, keys []rota.Key) (out []ServerView) {
	soa := z.askSOA(ctx, UDP, s)
	if !soa.Zone {
		return nil
	}
	for _, k := range keys {
		t := UDP
		answer, trouble, text := z.askRRset(ctx, t, s, k)
		if trouble != "" || answer.Cut {
			t = TCP
			answer, trouble, text = z.askRRset(ctx, t, s, k)
		}
		if trouble != "" {
			out = append(out, noAnswer(s, t, k, trouble, text))
			continue
		}
		v := serverView(s, t, k, answer)
		z.mu.Lock()
		e := z.expected(k)
		v.Serial, v.Agrees = soa.Serial, e != nil && e.matches(answer)
		if f, p := z.tracked[k], (path{s.Addr, UDP}); f != nil {
			for _, l := range f.removed {
				if slices.Contains(answer.Data, l.data) {
					delete(l.goneAt, p)
				} else if v.Agrees && l.goneAt[p].IsZero() {
					l.goneAt[p] = answer.At
				}
			}
		}
		z.mu.Unlock()
		out = append(out, v)
	}
	return out
}

// addSecondary adds the result of askSecondary.
func addSecondary(p *Propagation, at netip.AddrPort, views []ServerView) {
	if views == nil { // an address may take NOTIFY but no queries
		p.Everywhere, p.Blind = false, append(p.Blind, fmt.Sprintf("the secondary %s answers no query for the zone", at))
	}
	p.Views = append(p.Views, views...)
	for _, v := range views {
		p.Everywhere = p.Everywhere && v.Agrees
		for i := range p.Changes {
			if c := &p.Changes[i]; c.Type == v.Type && !v.Agrees {
				c.Visible, c.Took = time.Time{}, 0
			}
		}
	}
}

// describeChange adds a change and its removed data to out. The caller holds z.mu.
func (z *zone) describeChange(f *trackedChange, out *Propagation) {
	if f.Event > 0 {
		s := ChangeSeen{Type: f.Expect.Type, Event: f.Event, Decided: f.Decided, Visible: f.visible, Took: f.took, Unseen: f.unseen}
		for p, at := range f.shownAt {
			if x := z.servers[p.addr]; x != nil {
				s.First = append(s.First, FirstSeen{Server: x.String(), Transport: string(p.transport), After: max(0, f.At.Sub(f.Decided)) + max(0, at.Sub(f.heardAt))})
			}
		}
		slices.SortFunc(s.First, func(a, b FirstSeen) int { return cmp.Compare(a.After, b.After) })
		out.Changes = append(out.Changes, s)
	}
	must := z.publicServers()
	for _, l := range f.removed {
		if l.ttlChanged {
			continue // not removed; only counts if the data is removed later
		}
		x := LeavingData{Type: f.Expect.Type, Data: l.data, TTL: l.ttl}
		x.Gone, x.Unseen = z.removedAt(f, l, must)
		x.Proven = len(x.Unseen) == 0
		if x.Proven {
			x.Until = x.Gone.Add(time.Duration(l.ttl) * time.Second)
			for _, o := range f.removed { // the same data may have had a longer TTL before
				if at, open := z.removedAt(f, o, must); o.data == l.data && len(open) == 0 {
					if end := at.Add(time.Duration(o.ttl) * time.Second); end.After(x.Until) {
						x.Until = end
					}
				}
			}
		}
		if out.Hidden {
			x.AssumedUntil = f.assumedUntil(l)
		}
		out.Leaving = append(out.Leaving, x)
	}
}

// assumedUntil returns when caches have dropped removed data, if the name servers follow the publisher at once.
func (f *trackedChange) assumedUntil(l *removedData) (until time.Time) {
	if l.writtenAt.IsZero() {
		return time.Time{}
	}
	for _, o := range f.removed { // the same data may have had a longer TTL before
		if end := o.writtenAt.Add(time.Duration(o.ttl) * time.Second); o.data == l.data && end.After(until) {
			until = end
		}
	}
	return until
}

// askServer asks one server over one transport for the zone and the keys.
func (z *zone) askServer(ctx context.Context, s *serverState, t Transport, keys []rota.Key) []ServerView {
	got := z.askSOA(ctx, t, s.Server)
	if ctx.Err() == nil {
		z.record(s, t, got, nil)
	}
	var out []ServerView
	for _, k := range keys {
		answer, trouble, text := Answer{}, got.Trouble, got.Text
		if trouble == "" {
			answer, trouble, text = z.askRRset(ctx, t, s.Server, k)
		}
		v := noAnswer(s.Server, t, k, trouble, text)
		if trouble == "" {
			v = serverView(s.Server, t, k, answer)
			answer.Serial = got.Serial
			if got.Zone && ctx.Err() == nil {
				v.Agrees = z.record(s, t, Reply{}, map[rota.Key]*Answer{k: &answer}) && !answer.Cut
			}
		}
		v.Serial = got.Serial
		out = append(out, v)
	}
	return out
}

// askResolver asks a public resolver.
func (z *zone) askResolver(ctx context.Context, at netip.AddrPort, keys []rota.Key) []ServerView {
	var out []ServerView
	for _, k := range keys {
		m := question(k.Name, uint16(k.Type))
		m.RecursionDesired = true
		reply, rtt, err := z.w.exchange(ctx, UDP, at, m)
		if err != nil {
			out = append(out, noAnswer(Server{Addr: at}, UDP, k, troubleOf(err), text.CleanReason("%v", err)))
			continue
		}
		answer := readRRset(reply, k)
		answer.RTT = rtt
		v := serverView(Server{Addr: at}, UDP, k, answer)
		z.mu.Lock()
		if e := z.expected(k); e != nil {
			v.Agrees = e.matches(answer)
		}
		z.mu.Unlock()
		if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
			v.Agrees = false
		}
		out = append(out, v)
	}
	return out
}

// serverView describes an answer.
func serverView(s Server, t Transport, k rota.Key, a Answer) ServerView {
	out := ServerView{
		Server: s.String(), Transport: string(t), Origin: s.Origin, Type: k.Type, Alias: a.Alias, TTL: a.TTL, Rcode: dns.RcodeToString[a.Rcode], Cut: a.Cut, RTT: a.RTT,
	}
	for _, d := range a.Data {
		out.Data = append(out.Data, text.CleanReason("%s", d))
	}
	return out
}

// noAnswer describes why there is no answer.
func noAnswer(s Server, t Transport, k rota.Key, trouble Trouble, text string) ServerView {
	return ServerView{Server: s.String(), Transport: string(t), Origin: s.Origin, Type: k.Type, Trouble: string(trouble), Text: text}
}

// Propagation is what the name servers of a zone, and resolvers, answer for one name, each asked for it now.
type Propagation struct {
	Name       string         `json:"name"`
	Publisher  string         `json:"publisher"`
	Zone       string         `json:"zone"`
	At         time.Time      `json:"at"`
	Everywhere bool           `json:"everywhere" doc:"Every server says what is wanted, over every transport that it answers."`
	Hidden     bool           `json:"hidden,omitempty" doc:"The zone resolves, but none of its name servers has ever given this node an authoritative answer. The proof is not tried."`
	Want       []Wanted       `json:"want" nullable:"false"`
	Views      []ServerView   `json:"views" nullable:"false" doc:"A server and transport each, for each type."`
	Public     []ServerView   `json:"public,omitempty" doc:"What the resolvers that are configured say; the TTL is what remains."`
	Findings   []ProofFinding `json:"findings" nullable:"false"`
	Blind      []string       `json:"blind,omitempty"`
	Notes      []string       `json:"notes,omitempty" doc:"What was seen and may be as it is meant to be."`
	Denials    []Denial       `json:"denials,omitempty" doc:"What caches may still hold of the time in which the name was empty."`
	Changes    []ChangeSeen   `json:"changes" nullable:"false"`
	Leaving    []LeavingData  `json:"leaving" nullable:"false" doc:"What left the name, and until when caches may hold it."`
}

// Wanted is the answer that servers should give.
type Wanted struct {
	Type rota.Type `json:"type"`
	Data []string  `json:"data" nullable:"false"`
	TTL  uint32    `json:"ttl"`
	Some bool      `json:"some,omitempty" doc:"Any part of it is right."`
}

// ServerView is the answer of one server.
type ServerView struct {
	Server    string        `json:"server"`
	Transport string        `json:"transport" enum:"udp,tcp"`
	Origin    bool          `json:"origin,omitempty"`
	Serial    uint32        `json:"serial,omitempty"`
	Type      rota.Type     `json:"type"`
	Data      []string      `json:"data" nullable:"false"`
	Alias     string        `json:"alias,omitempty" doc:"The CNAME that stands there instead."`
	TTL       uint32        `json:"ttl,omitempty"`
	Rcode     string        `json:"rcode,omitempty"`
	Cut       bool          `json:"truncated,omitempty"`
	RTT       time.Duration `json:"rtt_ns,omitempty"`
	Agrees    bool          `json:"agrees"`
	Trouble   string        `json:"trouble,omitempty" enum:"silent,closed,malformed,blind" doc:"Why there is no answer."`
	Text      string        `json:"text,omitempty"`
}

// ChangeSeen says which servers already answer with a change.
type ChangeSeen struct {
	Event   uint64        `json:"event"`
	Type    rota.Type     `json:"type"`
	Decided time.Time     `json:"decided"`
	First   []FirstSeen   `json:"first" nullable:"false" doc:"In order of time."`
	Visible time.Time     `json:"visible,omitzero" doc:"Everywhere; absent: not yet."`
	Took    time.Duration `json:"took_ns,omitempty" doc:"From the decision to visible everywhere."`
	Unseen  []string      `json:"unseen,omitempty" doc:"Servers that did not answer: they are no part of it."`
}

// FirstSeen says when a server first answered with a change.
type FirstSeen struct {
	Server    string        `json:"server"`
	Transport string        `json:"transport"`
	After     time.Duration `json:"after_ns" doc:"From the decision."`
}

// LeavingData is data that was removed from a name.
type LeavingData struct {
	Type   rota.Type `json:"type"`
	Data   string    `json:"data"`
	TTL    uint32    `json:"ttl" doc:"The longest it was seen with."`
	Gone   time.Time `json:"gone,omitzero" doc:"When the last server was first seen without it."`
	Proven bool      `json:"proven" doc:"Every server was seen without it."`
	Until  time.Time `json:"until,omitzero" doc:"When it has expired in all caches that respect the TTL; only if all name servers have confirmed the removal."`
	Unseen []string  `json:"unseen,omitempty" doc:"Servers that still answer it, or of which that cannot be said."`

	AssumedUntil time.Time `json:"assumed_until,omitzero" doc:"Only in a hidden zone: when the TTL has passed since the publisher removed the data."`
}

// Denial is a negative answer that resolvers may have cached while a name had no records of a type.
type Denial struct {
	Name  string    `json:"name"`
	Type  rota.Type `json:"type"`
	Says  string    `json:"says,omitempty" doc:"What a wildcard answered meanwhile; absent: that the name does not exist."`
	TTL   uint32    `json:"ttl" doc:"For how many seconds they hold it."`
	Until time.Time `json:"until" doc:"When no honest cache holds it any more."`
	Open  bool      `json:"open,omitempty" doc:"Not every server shows the new records yet, so it may last longer."`
}
