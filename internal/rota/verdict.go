package rota

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Quorum says how many vantages must agree for a verdict.
type Quorum struct {
	Need   string        `json:"need"`         // any | majority | all | a count | a share such as 60%; empty: majority
	Of     string        `json:"of,omitempty"` // nodes | sites (one vote for each site); empty: nodes
	MaxAge time.Duration `json:"max_age_ns"`   // older reports do not count; 0: DefaultMaxAge

	// Dynamic leaves the vantages out of the total that abstain, cannot probe the target, or are nodes out of contact. It is
	// set if the configuration has no quorum. Otherwise all configured vantages count.
	Dynamic bool `json:"dynamic,omitempty"`

	// Written is set if the configuration has a quorum. One from before format 8 has neither mark: see Revision.LacksMarks.
	Written bool `json:"written,omitempty"`
}

// DefaultMaxAge is how long a report counts by default.
const DefaultMaxAge = 45 * time.Second

// ErrTooFewVantages says that a quorum needs more votes than there are, so no verdict can change.
var ErrTooFewVantages = errors.New("no verdict could ever change")

// Needed returns how many of n votes are needed. If this is more than n, it returns the number and ErrTooFewVantages: more nodes or agents may
// join later.
func (q Quorum) Needed(n int) (int, error) {
	if n == 0 {
		return 0, fmt.Errorf("quorum: no vantage is configured")
	}
	switch q.Need {
	case "", "majority":
		return n/2 + 1, nil
	case "any":
		return 1, nil
	case "all":
		return n, nil
	}
	if share, ok := strings.CutSuffix(q.Need, "%"); ok {
		p, err := strconv.ParseFloat(share, 64)
		if err != nil || !(p > 0 && p <= 100) {
			return 0, fmt.Errorf("quorum %q: want a share above 0%% and up to 100%%", q.Need)
		}
		return max(1, int(math.Ceil(float64(n)*p/100-1e-9))), nil
	}
	k, err := strconv.Atoi(q.Need)
	if err != nil || k < 1 {
		return 0, fmt.Errorf("quorum %q: want any, majority, all, a count or a share such as 60%%", q.Need)
	}
	if k > n {
		return k, fmt.Errorf("quorum %d is larger than the %d configured %s: %w", k, n, q.of(), ErrTooFewVantages)
	}
	return k, nil
}

func (q Quorum) of() string {
	if q.Of == "sites" {
		return "sites"
	}
	return "vantages"
}

// Vote is the opinion of one vantage in a verdict. If the vantage is silent, its report is too old, or it abstains, the vote is Unknown and
// Reason says why.
type Vote struct {
	Vantage string    `json:"vantage"`
	Site    string    `json:"site"`
	Status  Status    `json:"status"`
	Class   Class     `json:"class,omitempty"`
	Reason  string    `json:"reason,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	Weight  uint8     `json:"weight,omitempty"` // percent of its weight that the endpoint asks for; 0: nothing was said
}

// Verdict is the decision of the quorum about one target.
type Verdict struct {
	Target TargetID  `json:"target"`
	Status Status    `json:"status"`
	Since  time.Time `json:"since,omitzero"`   // of the last change of Status
	Need   int       `json:"need"`             // votes that were needed at that time
	Votes  []Vote    `json:"votes"`            // at that time, sorted by vantage
	Weight uint8     `json:"weight,omitempty"` // percent of its weight that the endpoint asks for, 1 to 100; 0: not reported

	// Unreachable means that the target is down, and a quorum gets no connection or no answer (Class.Unreachable).
	Unreachable bool `json:"unreachable,omitempty"`

	// UnreachableFrom has the sites whose Site.Vantages agree that the target is down, although it is up.
	UnreachableFrom []string `json:"unreachable_from,omitempty"`

	// Awaited means that an endpoint that is out must wait until this target is up: the target was down before it became unknown, or its check
	// replaced one that was down. Other targets without a result do not delay an endpoint.
	Awaited bool `json:"awaited,omitempty"`
}

// CountVotes counts the votes for a status: vantages, or sites if the quorum is of sites.
func (q Quorum) CountVotes(votes []Vote, s Status) int {
	if q.Of != "sites" {
		n := 0
		for _, v := range votes {
			if v.Status == s {
				n++
			}
		}
		return n
	}
	n := 0
	for _, held := range siteVotes(votes) {
		if held == s {
			n++
		}
	}
	return n
}

// Agreeing counts the votes that support a verdict: those for its status, and for down also those for draining.
func (q Quorum) Agreeing(votes []Vote, s Status) int {
	n := q.CountVotes(votes, s)
	if s == Down {
		n += q.CountVotes(votes, Draining)
	}
	return n
}

// siteVotes gives each site one vote: the status of more than half of its vantages, or unknown. As in a verdict, votes for draining also count
// for down.
func siteVotes(votes []Vote) map[string]Status {
	type count struct{ up, down, draining, all int }
	sites := map[string]count{}
	for _, v := range votes {
		c := sites[siteOf(v.Site, v.Vantage)]
		c.all++
		switch v.Status {
		case Up:
			c.up++
		case Down:
			c.down++
		case Draining:
			c.draining++
		}
		sites[siteOf(v.Site, v.Vantage)] = c
	}
	held := make(map[string]Status, len(sites))
	for site, c := range sites {
		switch {
		case 2*c.up > c.all:
			held[site] = Up
		case 2*c.draining > c.all:
			held[site] = Draining
		case 2*(c.down+c.draining) > c.all:
			held[site] = Down
		default:
			held[site] = Unknown
		}
	}
	return held
}

// siteOf returns the site of a vantage. A vantage without one is a site of its own.
func siteOf(site, vantage string) string { return cmp.Or(site, "\x00"+vantage) }

// voter is a configured vantage with its report, while votes are counted.
type voter struct {
	Vantage
	opinions []*Opinion
	why      string // why it has no vote
	next     int    // position after the opinion that was returned last
}

// withReports returns the vantages with their reports, sorted by name. local says that other vantages cannot report.
func (s Spec) withReports(reports []*Report, now time.Time, local bool) []voter {
	maxAge := cmp.Or(s.Quorum.MaxAge, DefaultMaxAge)
	of := make(map[string]*Report, len(reports))
	for _, r := range reports {
		if r != nil && of[r.Vantage] == nil {
			of[r.Vantage] = r
		}
	}
	out := make([]voter, 0, len(s.Vantages))
	for _, v := range s.Vantages {
		r := of[v.Name]
		fresh := r != nil && now.Sub(r.At) <= maxAge
		w := voter{Vantage: v}
		switch {
		case local && r == nil, r != nil && r.OutOfContact && (s.Quorum.Dynamic || !fresh):
			w.why = OutOfContactReason
		case r == nil:
			w.why = "silent"
		case !fresh:
			w.why = "report is older than " + maxAge.String()
		case r.Abstain != "":
			w.why = abstainsPrefix + r.Abstain
		default:
			w.opinions = r.Opinions
		}
		out = append(out, w)
	}
	slices.SortFunc(out, func(a, b voter) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// Ballot counts votes: those of the vantages, and for reported targets that of OwnAgent. It is for one goroutine.
type Ballot struct {
	state *State
	now   time.Time

	quorum   Quorum
	voices   int
	vantages []voter
	agent    voter
	alone    map[string]bool // whether a vantage alone sees most targets fail; filled when needed
}

// Ballot returns a counter for the votes in these reports, at most one of each vantage. Those of vantages that are not configured are ignored. now is
// the time by the receiver's clock.
func (s *State) Ballot(reports []*Report, now time.Time) *Ballot {
	spec := s.SpecWithoutServices()
	b := &Ballot{state: s, now: now, vantages: spec.withReports(reports, now, s.IsLocal())}
	b.quorum, b.voices = spec.Quorum, spec.Quorum.VotesOf(spec.Vantages)
	agent := voter{Vantage: Vantage{Name: OwnAgent}, why: "nothing was said"}
	for _, r := range reports {
		if r != nil && r.Vantage == OwnAgent {
			agent.opinions, agent.why = r.Opinions, ""
		}
	}
	b.agent = agent
	return b
}

// opinion returns the opinion on a target, or nil. For targets in ascending order, each call costs one comparison.
func (v *voter) opinion(id TargetID) *Opinion {
	if v.next >= len(v.opinions) || v.opinions[v.next].Target != id {
		i, ok := slices.BinarySearchFunc(v.opinions, id, func(o *Opinion, t TargetID) int { return cmp.Compare(o.Target, t) })
		v.next = i
		if !ok {
			return nil
		}
	}
	v.next++
	return v.opinions[v.next-1]
}

func (v *voter) vote(id TargetID) Vote {
	out := Vote{Vantage: v.Name, Site: v.Site, Reason: v.why}
	if v.why != "" {
		return out
	}
	o := v.opinion(id)
	if o == nil {
		if out.Reason = notProbed; v.Name == OwnAgent {
			out.Reason = "nothing was said"
		}
		return out
	}
	if o.Status <= Draining {
		out.Status = o.Status
	}
	out.Class, out.Weight = o.Class, o.Weight
	if plainlyUp(o.Status, o.Class) && o.Reason != "" && v.Name != OwnAgent {
		return out // of the leader's own report: others are packed, and have neither the reason of a success nor its time
	}
	out.Reason, out.Since = o.Reason, timeOf(o.Since.UnixMilli()) // as precise as in a packed report
	return out
}

// VotesOf returns how many votes these vantages have: one for each, or one for each site.
func (q Quorum) VotesOf(vs []Vantage) int {
	if q.Of != "sites" {
		return len(vs)
	}
	sites := map[string]bool{}
	for _, v := range vs {
		sites[siteOf(v.Site, v.Name)] = true
	}
	return len(sites)
}

// decide returns the verdict on a target for its votes, and whether it differs from the last one. A verdict changes only if a quorum agrees on the new
// status. If up and down both have a quorum (with need: any), the last verdict stays. Votes for down and draining together make a target down;
// if those for draining alone are enough, it is draining.
func (q Quorum) decide(last Verdict, votes []Vote, voices, format int, now time.Time) (Verdict, bool) {
	need, err := q.Needed(voices)
	if err != nil {
		return last, false
	}
	up, down := q.CountVotes(votes, Up) >= need, q.Agreeing(votes, Down) >= need
	next := last
	switch {
	case up && down:
		return last, false
	case up:
		next.Status, next.Weight = Up, q.weight(last.Weight, votes, need)
	case down && q.CountVotes(votes, Draining) >= need:
		next.Status = Draining
	case down:
		next.Status = Down
	}
	next.Unreachable = next.Status == Down && format >= 7 && q.unreachable(last.Unreachable, votes, need)
	if next.Status == last.Status && next.Weight == last.Weight && next.Unreachable == last.Unreachable {
		return last, false
	}
	if next.Status != last.Status {
		next.Since = now
	}
	next.Need, next.Votes = need, votes
	return next, true
}

// unreachable returns Verdict.Unreachable for a target that is down. It changes only if a quorum sees the other kind of failure, and none the last kind.
func (q Quorum) unreachable(last bool, votes []Vote, need int) bool {
	agreed := func(unreachable bool) bool {
		such := slices.Clone(votes)
		for i := range such {
			if such[i].Class.Unreachable() != unreachable {
				such[i].Status = Unknown
			}
		}
		return q.CountVotes(such, Down) >= need
	}
	return last != (agreed(!last) && !agreed(last))
}

// weight returns the weight in a verdict: the lower median of the weights in votes for up, if a quorum reports one; 0 if a quorum reports
// none; otherwise the last one.
func (q Quorum) weight(last uint8, votes []Vote, need int) uint8 {
	if last == 0 && !slices.ContainsFunc(votes, func(v Vote) bool { return v.Weight != 0 }) {
		return 0
	}
	said, silent := weightsSaid(votes)
	if q.Of == "sites" {
		sites := map[string][]Vote{}
		for _, v := range votes {
			site := siteOf(v.Site, v.Vantage)
			sites[site] = append(sites[site], v)
		}
		var heard []Vote
		for _, of := range sites {
			switch w, none := weightsSaid(of); {
			case 2*len(w) > len(of):
				heard = append(heard, Vote{Status: Up, Weight: w[(len(w)-1)/2]})
			case 2*none > len(of):
				heard = append(heard, Vote{Status: Up})
			}
		}
		said, silent = weightsSaid(heard)
	}
	switch {
	case len(said) >= need:
		return said[(len(said)-1)/2]
	case silent >= need:
		return 0
	}
	return last
}

// weightsSaid returns the weights in votes for up, sorted, and the number of such votes without a weight.
func weightsSaid(votes []Vote) (said []uint8, silent int) {
	for _, v := range votes {
		switch {
		case v.Status != Up:
		case v.Weight == 0:
			silent++
		default:
			said = append(said, min(v.Weight, 100))
		}
	}
	slices.Sort(said)
	return said, silent
}

// votesOn returns all votes on a target, and those that count. It stores the votes in buffer, which may be nil.
func (b *Ballot) votesOn(id TargetID, buffer []Vote) ([]Vote, Count) {
	votes := buffer[:0]
	if id.isReported() {
		votes = append(votes, b.agent.vote(id))
		return votes, Count{byAgent, votes, 1}
	}
	for i := range b.vantages {
		votes = append(votes, b.vantages[i].vote(id))
	}
	if len(votes) > 1 {
		b.discountLoneVote(votes)
	}
	return votes, Count{b.quorum, votes, b.voices}.counted(b.state.Catalog().SiteMap())
}

// Judge returns the verdicts on these targets that change. It is fastest for sorted targets.
func (b *Ballot) Judge(targets []TargetID) []Verdict {
	buffer := make([]Vote, len(b.vantages))
	known := b.state.TargetSet()
	var changed []Verdict
	for _, id := range targets {
		if !known.Has(id) {
			continue
		}
		votes, c := b.votesOn(id, buffer)
		v, differs := c.decide(b.state.Verdict(id), c.Votes, c.Voices, b.state.Format(), b.now)
		if from := b.unreachableFrom(&v, votes); differs || !slices.Equal(from, v.UnreachableFrom) {
			v.Votes, v.UnreachableFrom = votesToStore(votes), from
			changed = append(changed, v)
		}
	}
	return changed
}

// votesToStore returns a copy of votes for a verdict. Without the time of a success they are equal for most targets, which can share them.
func votesToStore(votes []Vote) []Vote {
	out := slices.Clone(votes)
	for i := range out {
		if v := &out[i]; plainlyUp(v.Status, v.Class) && v.Reason == "" {
			v.Since = time.Time{}
		}
	}
	return out
}

// Votes returns the vote of each configured vantage on a target, sorted by vantage; for a reported target the one of OwnAgent.
func (b *Ballot) Votes(id TargetID) []Vote {
	votes, _ := b.votesOn(id, nil)
	return votes
}
