package publish

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// With Capabilities.Routes an RRset has the records of all clients. The guard and the limits look only at these, so an address counts as removed when
// no area has it any more. route then makes the variants fit what they have allowed.

// withVariants returns the wants of one service with a variant for each area, or else for each weight. wants are those of the default place.
func withVariants(st *state.State, wants []selection.Want, limits *provider.RouteLimits) []selection.Want {
	v := st.Service(wants[0].Service)
	if v == nil {
		return wants
	}
	places := wantsByArea(st, v, limits)
	var out []selection.Want
	sets := index{}
	for _, w := range wants {
		sameForAll := w.Derived && w.Set.Type != rota.TypeSRV && (w.Set.Type != rota.TypeHTTPS || w.Drop != nil || !v.Records.HTTPS.Hints)
		switch {
		case len(w.Set.Data) == 0 || sameForAll || st.Hosts().Claim(w.Set.Key()) != nil:
		case len(places) > 1:
			w = withAreas(w, places, limits)
		case !w.Derived && !w.Unproven:
			if records := st.RecordsFor(v.Name, rota.DefaultPlace).Of(w.Set.Type); records.ShiftPercent() > 0 {
				w.Set = withShiftWeights(w.Set, v.Policy.Pick, records, limits)
			} else {
				w.Set = withWeights(w.Set, v.Policy, records.RRs, limits)
			}
		}
		if w.Set.Type == rota.TypeHTTPS && len(w.Set.Data) > 0 {
			w.Set = httpsFor(v, w.Set, out, sets)
		}
		out, sets[w.Set.Key()] = append(out, w), w.Set
	}
	if slices.ContainsFunc(out, func(w selection.Want) bool { return hasAreas(w.Set) && w.Set.Type == rota.TypeCNAME && !w.Unproven }) {
		for i := range out { // the addresses must go, even if the default place is not proven
			out[i].Unproven = out[i].Unproven && len(out[i].Set.Data) > 0
		}
	}
	return out
}

// wantsByArea returns what the clients of each area get, with AreaDefault; nil for a service without place. A name has CNAMEs or addresses for all
// areas, so those that would get the other kind get the default answer.
func wantsByArea(st *state.State, v *rota.Service, limits *provider.RouteLimits) map[rota.Area][]selection.Want {
	if v.Policy.Place == "" {
		return nil
	}
	isCNAME := func(w selection.Want) bool { return w.Set.Type == rota.TypeCNAME && len(w.Set.Data) > 0 }
	sites, standard := st.Catalog().SiteMap(), wantsOfPlace(st, v, rota.DefaultPlace)
	places := make([][]selection.Want, sites.Places())
	for p := range sites.Places() {
		if places[p] = wantsOfPlace(st, v, p); slices.ContainsFunc(places[p], isCNAME) != slices.ContainsFunc(standard, isCNAME) {
			places[p] = standard
		}
	}
	out := map[rota.Area][]selection.Want{rota.AreaDefault: standard}
	for _, site := range sites.Sites() {
		for _, a := range site.Areas {
			if p, _ := sites.OfArea(a); limits.HasArea(a) && len(out) < limits.Variants {
				out[a] = places[p]
			}
		}
	}
	return out
}

// wantsOfPlace returns the wants of one place. An RRset is written for all areas at once, and they must not wait for one. So where no endpoint is proven,
// the place gets what rota's own name server answers.
func wantsOfPlace(st *state.State, v *rota.Service, p rota.Place) []selection.Want {
	out := slices.DeleteFunc(st.WantsOf(v, p), func(w selection.Want) bool { return w.Unproven && !w.Derived })
	for _, set := range unprovenSets(st, v.Name, p) {
		out = append(out, selection.Want{Set: set, Unproven: true})
	}
	return out
}

// unprovenSets returns the answers of a place without a proven endpoint. They may have what an edit has replaced.
func unprovenSets(st *state.State, n rota.Name, p rota.Place) []rota.RRset {
	var out []rota.RRset
	for _, set := range st.RecordsFor(n, p) {
		most := rota.MaxAnswer
		if set.Type == rota.TypeCNAME {
			most = 1
		}
		if set.Basis != selection.BasisProven {
			out = append(out, rota.RRset{Name: n, Type: set.Type, Data: set.Data()[:min(most, len(set.RRs))]})
		}
	}
	return out
}

// withAreas gives a want a variant for each area.
func withAreas(w selection.Want, areas map[rota.Area][]selection.Want, limits *provider.RouteLimits) selection.Want {
	var variants []rota.Variant
	records := 0
	for a, wants := range areas {
		data := w.Set.Data
		if i := slices.IndexFunc(wants, func(o selection.Want) bool { return o.Set.Key() == w.Set.Key() && len(o.Set.Data) > 0 }); i >= 0 {
			data, w.Unproven = wants[i].Set.Data, w.Unproven && wants[i].Unproven
		}
		variants, records = append(variants, rota.Variant{Area: a, Data: data}), records+len(data)
	}
	w.Set = w.Set.WithVariants(variants)
	limit := limits.Records
	if w.Set.Type == rota.TypeSRV {
		longest := slices.MaxFunc(w.Set.Data, func(a, b string) int { return len(a) - len(b) })
		limit = limits.SRVRecords(len(longest))
	}
	if records <= limit {
		return w
	}
	most := max(1, limit/len(variants))
	for i, v := range w.Set.Variants { // each area begins with other addresses, so that all are used
		from := i * most % len(v.Data)
		data := slices.Concat(v.Data[from:], v.Data[:from])
		if w.Set.Type == rota.TypeSRV {
			slices.SortStableFunc(data, func(a, b string) int { return cmp.Compare(srvRank(a), srvRank(b)) })
		}
		w.Set.Variants[i].Data = slices.Sorted(slices.Values(data[:min(most, len(v.Data))]))
	}
	w.Set = w.Set.WithVariants(w.Set.Variants)
	return w
}

// srvRank is lower for a record that clients try earlier: by priority, and within it those without weight last.
func srvRank(data string) int {
	first, rest, _ := strings.Cut(data, " ")
	priority, _ := strconv.Atoi(first) // rota has made the record
	if strings.HasPrefix(rest, "0 ") {
		return 2*priority + 1
	}
	return 2 * priority
}

// withWeights gives an RRset a variant for each record, if a client is to get one of them by weight.
func withWeights(set rota.RRset, policy rota.Policy, rrs []selection.RR, limits *provider.RouteLimits) rota.RRset {
	if len(rrs) > limits.Variants {
		_, rrs = partition(rrs, func(rr selection.RR) bool { return slices.Contains(set.Data, rr.String()) })
	}
	unit, most := uint64(100), uint64(0) // weights count in hundredths
	for _, rr := range rrs {
		if most = max(most, rr.Weight); rr.Weight%100 != 0 {
			unit = 1
		}
	}
	unequal := slices.ContainsFunc(rrs, func(rr selection.RR) bool { return rr.Weight != most })
	weighted := policy.Pick == rota.PickWeighted || unequal && policy.Pick != rota.PickRotate
	if len(rrs) < 2 || !weighted && set.Type != rota.TypeCNAME {
		return set
	}
	variants := make([]rota.Variant, len(rrs))
	for i, rr := range rrs {
		weight := rr.Weight / unit
		if !weighted {
			weight = 1
		} else if most/unit > math.MaxUint8 && weight > 0 {
			weight = max(1, (rr.Weight*math.MaxUint8+most/2)/most)
		}
		variants[i] = rota.Variant{Weight: uint8(weight), Data: []string{rr.String()}}
	}
	return set.WithVariants(variants)
}

// route makes the variants of each change fit its data.
func (d desire) route(p ZonePlan) ZonePlan {
	if !d.caps.Routes {
		return p
	}
	changes := []rota.Change{}
	for _, c := range p.Changes {
		w, _ := d.want(c.Key())
		if len(w.Set.Data) == 0 && len(c.New.Data) > 0 {
			c.New.Variants = c.Old.Variants
		}
		switch {
		case c.New.Variants == nil || c.Key().Type == rota.TypeCNAME: // a CNAME waits as a whole
		case hasAreas(c.New):
			c.New = d.fitAreas(c, w.Set.Data)
		default:
			c.New = fitWeights(c)
		}
		if !c.Old.Equal(c.New) {
			changes = append(changes, c)
		}
	}
	p.Changes = changes
	return p
}

// fitAreas returns the new RRset of a change. An address that is held or unconfirmed stays in the areas that have it, and no area becomes empty.
func (d desire) fitAreas(c rota.Change, wanted []string) rota.RRset {
	allowed := func(data []string) []string {
		_, yes := partition(data, func(x string) bool { return slices.Contains(c.New.Data, x) })
		return yes
	}
	unconfirmed := map[string]bool{}
	for _, a := range d.waitsFor(c.Key().Name) {
		unconfirmed[a.String()] = true
	}
	held := func(x string) bool { return !slices.Contains(wanted, x) }
	next := mapAreas(c.New, func(a rota.Area, data []string) []string {
		data, old := allowed(data), allowed(dataFor(c.Old, a))
		return firstWithData(exceptWaiting(data, old, func(x string) bool { return held(x) || unconfirmed[x] }), old, data, c.New.Data)
	})
	limits := d.caps.RouteLimits
	for _, v := range c.Old.Variants { // an edit has removed the area together with its addresses
		v.Data, v.TTL = allowed(v.Data), 0
		gone := v.Area != "" && !slices.ContainsFunc(next.Variants, func(o rota.Variant) bool { return o.Area == v.Area })
		if gone && slices.ContainsFunc(v.Data, held) && limits.HasArea(v.Area) && len(next.Variants) < limits.Variants {
			next.Variants = append(next.Variants, v)
		}
	}
	return next.WithVariants(next.Variants)
}

// fitWeights returns the new RRset of a change. An address that is held keeps its weight, or gets the lowest.
func fitWeights(c rota.Change) rota.RRset {
	known := slices.Concat(c.New.Variants, c.Old.Variants)
	variants := make([]rota.Variant, len(c.New.Data))
	for i, data := range c.New.Data {
		variants[i] = rota.Variant{Weight: 1, Data: []string{data}}
		if j := slices.IndexFunc(known, func(v rota.Variant) bool { return v.Area == "" && slices.Contains(v.Data, data) }); j >= 0 {
			variants[i].Weight = known[j].Weight
		}
	}
	return c.New.WithVariants(variants)
}

func hasAreas(s rota.RRset) bool { return len(s.Variants) > 0 && s.Variants[0].Area != "" }

// dataFor returns the records of an RRset for an area, or else the default ones.
func dataFor(s rota.RRset, area rota.Area) []string {
	data := s.Data
	for _, v := range s.Variants {
		switch v.Area {
		case area:
			return v.Data
		case rota.AreaDefault:
			data = v.Data
		}
	}
	return data
}

// mapAreas returns an RRset with other data for each area. One without areas has only AreaDefault.
func mapAreas(s rota.RRset, data func(rota.Area, []string) []string) rota.RRset {
	if !hasAreas(s) {
		s.Data = data(rota.AreaDefault, s.Data)
		return s
	}
	variants := make([]rota.Variant, len(s.Variants))
	for i, v := range s.Variants {
		variants[i] = rota.Variant{Area: v.Area, Data: data(v.Area, v.Data)}
	}
	return s.WithVariants(variants)
}

// fineWeight is a weight from which on rounding hardly changes the ratios within a side of a shift.
const fineWeight = 5

// withShiftWeights gives an RRset a variant for each record of both sides of a shift. The weights of a side add up to
// its percentage, or to a multiple of that if the side has many records.
func withShiftWeights(set rota.RRset, pick rota.Pick, divided selection.RecordSet, limits *provider.RouteLimits) rota.RRset {
	if len(divided.RRs) > limits.Variants {
		divided.RRs = firstOfEachSide(divided.RRs, limits.Variants/2)
	}
	byWeight := func(a, b selection.RR) int { return cmp.Compare(a.Weight, b.Weight) }
	rrs := divided.Apportioned(1, pick)
	for perPercent := uint64(2); slices.MinFunc(rrs, byWeight).Weight < fineWeight; perPercent++ {
		finer := divided.Apportioned(perPercent, pick)
		if slices.MaxFunc(finer, byWeight).Weight > math.MaxUint8 {
			break
		}
		rrs = finer
	}
	var variants []rota.Variant
	for _, rr := range rrs {
		variants = append(variants, rota.Variant{Weight: uint8(rr.Weight), Data: []string{rr.String()}})
	}
	return set.WithVariants(variants)
}

func firstOfEachSide(rrs []selection.RR, most int) (out []selection.RR) {
	count := map[selection.Side]int{}
	for _, rr := range rrs {
		count[rr.Side()]++
		if count[rr.Side()] <= most {
			out = append(out, rr)
		}
	}
	return out
}
