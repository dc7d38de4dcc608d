package rota

import (
	"cmp"
	"errors"
	"fmt"
	"math"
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
	k, err := q.neededOf(n)
	if err != nil {
		return k, fmt.Errorf("quorum %w", err)
	}
	return k, nil
}

// CheckNeed returns an error if Need has none of the known forms. The caller says where Need is written.
func (q Quorum) CheckNeed() error {
	_, err := q.neededOf(math.MaxInt32)
	return err
}

func (q Quorum) neededOf(n int) (int, error) {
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
			return 0, fmt.Errorf("%q: want a share above 0%% and up to 100%%", q.Need)
		}
		return max(1, int(math.Ceil(float64(n)*p/100-1e-9))), nil
	}
	k, err := strconv.Atoi(q.Need)
	if err != nil || k < 1 {
		return 0, fmt.Errorf("%q: want any, majority, all, a count or a share such as 60%%", q.Need)
	}
	if k > n {
		return k, fmt.Errorf("%d is larger than the %d configured %s: %w", k, n, q.of(), ErrTooFewVantages)
	}
	return k, nil
}

func (q Quorum) of() string {
	if q.Of == "sites" {
		return "sites"
	}
	return "vantages"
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
		c := sites[SiteOf(v.Site, v.Vantage)]
		c.all++
		switch v.Status {
		case Up:
			c.up++
		case Down:
			c.down++
		case Draining:
			c.draining++
		}
		sites[SiteOf(v.Site, v.Vantage)] = c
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

// SiteOf returns the site of a vantage. A vantage without one is a site of its own.
func SiteOf(site, vantage string) string { return cmp.Or(site, "\x00"+vantage) }

// VotesOf returns how many votes these vantages have: one for each, or one for each site.
func (q Quorum) VotesOf(vs []Vantage) int {
	if q.Of != "sites" {
		return len(vs)
	}
	sites := map[string]bool{}
	for _, v := range vs {
		sites[SiteOf(v.Site, v.Name)] = true
	}
	return len(sites)
}

// MinRegionVantages is how many of Site.Vantages must agree at least. One alone may have a broken network.
const MinRegionVantages = 2
