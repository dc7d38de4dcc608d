package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// Plan is the changes that a publisher would make in a zone now.
type Plan struct {
	Publisher string            `json:"publisher"`
	Zone      rota.Name         `json:"zone"`
	Changes   []rota.Change     `json:"changes" nullable:"false"`
	Unchanged []rota.RRset      `json:"unchanged" nullable:"false"`
	Unmanaged []rota.RRset      `json:"unmanaged,omitempty" doc:"Records at managed names that lead clients to an address, but that rota does not change."`
	Held      []rota.HeldChange `json:"held" nullable:"false" doc:"What safety limits hold; a change may be held in part."`
	Forced    []Forced          `json:"forced" nullable:"false" doc:"Names whose held changes may be written, because a person said so."`
	Reasons   []PlanReason      `json:"reasons" nullable:"false" doc:"Why not everything is as it should be, or will not be written."`
	Owner     string            `json:"owner,omitempty" doc:"Who owns the zone, by its fence record; absent: nobody, or it could not be read."`
	Offer     string            `json:"offer,omitempty" doc:"To whom the owner offers it."`
	Error     string            `json:"error,omitempty" doc:"Why there is no plan for this zone."`

	Replacements []Replacement `json:"replacements,omitempty" doc:"Routing records of the provider that keep rota from writing their names."`
}

// Replacement says what an import would do with routing records.
type Replacement struct {
	Old   provider.RoutedRRset `json:"old"`
	New   []rota.RRset         `json:"new,omitempty" doc:"What rota would write in their place now."`
	Stays string               `json:"stays,omitempty" doc:"Why rota would not replace them now."`
}

// The codes of the reasons for names that are no services yet, because a publisher holds them back.
const (
	CodeNameInUse      = provider.Code(publish.WaitForeign) // an import can hand the name over
	CodeNameUnreadable = provider.Code(publish.WaitUnreadable)
	CodeNameUnproxied  = provider.Code(publish.WaitProxy)
)

// PlanReason says why a zone, or a name in it, is not correct or will not become correct.
type PlanReason struct {
	Code      provider.Code `json:"code" doc:"For machines, stable: held, frozen, dry-run, released, conflict, unreachable and so on."`
	Name      rota.Name     `json:"name,omitempty" doc:"When it concerns one name only."`
	Text      string        `json:"text"`
	Transient bool          `json:"transient" doc:"It may pass by itself."`
}

// IsAboutNewName reports whether the reason is about a name that is no service yet.
func (r PlanReason) IsAboutNewName() bool {
	return r.Code == CodeNameInUse || r.Code == CodeNameUnreadable || r.Code == CodeNameUnproxied
}

type planInput struct {
	Publisher string `query:"publisher" maxLength:"128" doc:"Only this one; the DNS of others is not asked."`
	Zone      string `query:"zone" maxLength:"300" doc:"Only this zone."`
}

type recordsInput struct {
	Publisher string      `query:"publisher" maxLength:"128" doc:"Only this one; the DNS of others is not asked."`
	Zone      string      `query:"zone" maxLength:"300" doc:"Only this zone."`
	State     RecordState `query:"state" doc:"Only records of this state."`
}

// Forced is a name whose held changes may be written because a user forced them.
type Forced struct {
	Name   rota.Name `json:"name"`
	Until  time.Time `json:"until"`
	Actor  string    `json:"actor"`
	Reason string    `json:"reason"`
}

// plans returns what publishers would write now. It reads their DNS.
func (s *Diagnostics) plans(ctx context.Context, in *planInput) (*status.View, []Plan, error) {
	if s.makePlans == nil {
		return nil, nil, statusError(http.StatusNotFound, "no publisher is configured")
	}
	var zone rota.Name
	if in.Zone != "" {
		var err error
		if zone, err = rota.ParseName(in.Zone); err != nil {
			return nil, nil, statusError(http.StatusUnprocessableEntity, "%v", err)
		}
	}
	select {
	case s.planning <- struct{}{}: // one at a time: each reads the DNS of all publishers
		defer func() { <-s.planning }()
	case <-ctx.Done():
		return nil, nil, statusError(http.StatusServiceUnavailable, "another plan is being made")
	}
	v := s.view()
	if p := in.Publisher; p != "" && !v.Publishers.Has(p) {
		return nil, nil, statusError(http.StatusNotFound, "no publisher %q; `rota get publishers` lists them", p)
	}
	all, err := s.makePlans(ctx, in.Publisher)
	if err != nil {
		return nil, nil, statusError(http.StatusBadGateway, "%v", err)
	}
	if zone != "" {
		all = slices.DeleteFunc(all, func(p Plan) bool { return p.Zone != zone && p.Zone != "" })
		if !slices.ContainsFunc(all, func(p Plan) bool { return p.Zone == zone }) {
			return nil, nil, statusError(http.StatusNotFound, "no publisher keeps anything in %s; `rota get zones` lists them", zone.Short())
		}
	}
	for i := range all {
		p := &all[i]
		p.Error, p.Owner, p.Offer = text.Clean(p.Error), text.CleanReason("%s", p.Owner), text.CleanReason("%s", p.Offer)
		p.Forced = forcedNames(v.State, v.Now, p.Publisher, p.Zone)
	}
	return v, all, nil
}

// forcedNames returns the names of a zone whose held changes may be written now, sorted.
func forcedNames(st *state.State, now time.Time, publisher string, zone rota.Name) []Forced {
	out := []Forced{}
	for _, x := range slices.Backward(st.Publishing().Instructions(publisher, zone)) {
		if x.Verb != state.VerbApply && x.Verb != state.VerbRemove || !now.Before(x.Until) {
			continue
		}
		for _, n := range x.Names {
			out = append(out, Forced{n, x.Until, x.Actor, x.Reason})
		}
	}
	slices.SortStableFunc(out, func(a, b Forced) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(out, func(a, b Forced) bool { return a.Name == b.Name })
}

func (s *Diagnostics) plan(ctx context.Context, in *planInput) (*List[Plan], error) {
	v, all, err := s.plans(ctx, in)
	if err != nil {
		return nil, err
	}
	return list(v.State, allowedOfPlans(auth.CallerOf(ctx).Names, all)), nil
}

//go:generate go run ../../tools/enum/main.go

// RecordState compares a record in a publisher's DNS with what rota wants.
//
//rota:enum
type RecordState string

const (
	// RecordInStep means that the record is as rota wants it.
	RecordInStep RecordState = "in-step"

	// RecordPending means that rota is about to write the record.
	RecordPending RecordState = "pending"

	// RecordHeld means that a safety limit holds the change of the record back.
	RecordHeld RecordState = "held"

	// RecordDrift means that rota wrote what it wants, and somebody has changed the record since.
	RecordDrift RecordState = "drift"
)

// Emphasized returns the state for a table, in capitals if it needs a person's attention.
func (s RecordState) Emphasized() string {
	if s == RecordHeld || s == RecordDrift {
		return strings.ToUpper(string(s))
	}
	return string(s)
}

// RecordView is an RRset that rota maintains in a DNS, as it is there.
type RecordView struct {
	Publisher string      `json:"publisher"`
	Zone      rota.Name   `json:"zone"`
	Name      rota.Name   `json:"name"`
	Type      rota.Type   `json:"type"`
	State     RecordState `json:"state"`
	TTL       uint32      `json:"ttl" doc:"Seconds; of what is there, else of what is wanted."`
	Data      []string    `json:"data" nullable:"false" doc:"What is there."`
	Want      []string    `json:"want" nullable:"false" doc:"What should be there."`
	Why       string      `json:"why,omitempty" doc:"Why it differs, or what holds it."`
	Written   time.Time   `json:"written,omitzero" doc:"When rota last wrote it, as far as history goes."`
	Event     uint64      `json:"event,omitempty" doc:"Index of the event of that."`
}

// RecordList is the RRsets that rota maintains, and the zones that could not be read.
type RecordList struct {
	Index  uint64       `json:"index"`
	At     time.Time    `json:"at"`
	Items  []RecordView `json:"items" nullable:"false"`
	Unread []Unread     `json:"unread" nullable:"false" doc:"What is not among the items because it could not be read, or cannot be written."`
}

// Unread is a zone of a publisher that could not be read, or not completely.
type Unread struct {
	Publisher string    `json:"publisher"`
	Zone      rota.Name `json:"zone"`
	Error     string    `json:"error"`
}

// recordsOf returns the RRsets of plans.
func recordsOf(plans []Plan, past []explain.Record) ([]RecordView, []Unread) {
	type place struct {
		publisher string
		zone      rota.Name
		key       rota.Key
	}
	type write struct {
		at    time.Time
		event uint64
		data  []string
	}
	last := map[place]write{}
	for _, r := range past {
		if p := r.Event.Published; p != nil {
			for _, c := range p.Changes {
				last[place{p.Publisher, p.Zone, c.Key()}] = write{r.Event.At, r.Event.Index, c.New.Data}
			}
		}
	}
	items, unread := []RecordView{}, []Unread{}
	for _, p := range plans {
		if p.Error != "" {
			unread = append(unread, Unread{p.Publisher, p.Zone, p.Error})
		}
		at := map[rota.Key]int{}
		add := func(state RecordState, have, want rota.RRset, why string) {
			k := want.Key()
			w := last[place{p.Publisher, p.Zone, k}]
			if state == RecordPending && w.event > 0 && slices.Equal(w.data, want.Data) {
				state, why = RecordDrift, cmp.Or(why, "it was as wanted when rota wrote it")
			}
			x := RecordView{
				Publisher: p.Publisher, Zone: p.Zone, Name: k.Name, Type: k.Type, State: state, TTL: have.TTL,
				Data: have.Data, Want: want.Data, Why: why, Written: w.at, Event: w.event,
			}
			if len(have.Data) == 0 {
				x.TTL = want.TTL
			}
			at[k] = len(items)
			items = append(items, x)
		}
		for _, s := range p.Unchanged {
			add(RecordInStep, s, s, "")
		}
		for _, c := range p.Changes {
			add(RecordPending, c.Old, c.New, c.Why)
		}
		for _, h := range p.Held {
			if i, ok := at[h.Change.Key()]; ok { // a part of the change may be written
				items[i].State, items[i].Want, items[i].Why = RecordHeld, h.Change.New.Data, h.Why
				continue
			}
			add(RecordHeld, h.Change.Old, h.Change.New, h.Why)
		}
	}
	slices.SortStableFunc(items, func(a, b RecordView) int {
		return cmp.Or(cmp.Compare(a.Publisher, b.Publisher), cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
	})
	return items, unread
}

func (s *Diagnostics) records(ctx context.Context, in *recordsInput) (*RecordList, error) {
	v, all, err := s.plans(ctx, &planInput{in.Publisher, in.Zone})
	if err != nil {
		return nil, err
	}
	out := &RecordList{Index: v.State.Index(), At: v.State.At()}
	out.Items, out.Unread = recordsOf(all, s.history(0, 0))
	if in.State != "" {
		out.Items = slices.DeleteFunc(out.Items, func(r RecordView) bool { return r.State != in.State })
	}
	return out, nil
}

func (s *Diagnostics) drift(ctx context.Context, in *recordsInput) (*RecordList, error) {
	out, err := s.records(ctx, in)
	if err != nil {
		return nil, err
	}
	out.Items = slices.DeleteFunc(out.Items, func(r RecordView) bool { return r.State == RecordInStep })
	return out, nil
}
