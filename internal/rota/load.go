package rota

import (
	"fmt"
	"net/netip"
	"slices"
)

// Balance is what the leader has calculated from the loads of a service. Apply uses only its integers, so all nodes get the same answers.
type Balance struct {
	Service Name        `json:"service"`
	By      string      `json:"by"`               // Policy.Balance
	Shares  []LoadShare `json:"shares,omitempty"` // sorted by address; other endpoints have their whole weight
	Spills  []Spill     `json:"spills,omitempty"`
}

// LoadShare says how much of its weight an endpoint gets because of its load.
type LoadShare struct {
	Address  netip.Addr `json:"address"`
	Permille int        `json:"permille"` // MinShare to WholeShare
	Load     float64    `json:"load"`     // smoothed, when the share was calculated; only for people
}

// Spill says that some clients of a place go to other sites than those that serve it, or to only some of these. Of several with the same Place and From,
// each has the networks between the Percent of the one before and its own.
type Spill struct {
	Place   string   `json:"place"`   // as in SiteMap.Name
	From    []string `json:"from"`    // sorted; it counts only while these sites serve the place
	To      []string `json:"to"`      // sorted
	Percent int      `json:"percent"` // of the client networks, 1 to MaxSpill
	Load    float64  `json:"load"`    // of From, as in LoadShare
}

// Each endpoint and each site keeps a tenth, so a wrong measurement cannot take one out.
const (
	WholeShare = 1000
	MinShare   = 100
	MaxSpill   = 90
)

// Share returns the share of an endpoint. b may be nil.
func (b *Balance) Share(a netip.Addr) (x LoadShare, calculated bool) {
	if b != nil {
		if i, ok := slices.BinarySearchFunc(b.Shares, a, func(x LoadShare, a netip.Addr) int { return x.Address.Compare(a) }); ok {
			return b.Shares[i], true
		}
	}
	return LoadShare{Address: a, Permille: WholeShare}, false
}

// Percent returns the share, rounded.
func (x LoadShare) Percent() uint8 { return uint8((x.Permille + 5) / 10) }

// SpillsOf returns the spills of a place. b may be nil.
func (b *Balance) SpillsOf(place string) (out []Spill) {
	if b != nil {
		for _, x := range b.Spills {
			if x.Place == place {
				out = append(out, x)
			}
		}
	}
	return out
}

// Validate returns an error if a share or a spill is out of range, or the shares are not sorted.
func (b *Balance) Validate() error {
	for i, x := range b.Shares {
		if x.Permille < MinShare || x.Permille > WholeShare || i > 0 && !b.Shares[i-1].Address.Less(x.Address) {
			return fmt.Errorf("service %s: the share of %v is out of order, or not from %d to %d", b.Service.Short(), x.Address, MinShare, WholeShare)
		}
	}
	for _, x := range b.Spills {
		if x.Percent < 1 || x.Percent > MaxSpill {
			return fmt.Errorf("service %s: a spill of %d %%: want 1 to %d", b.Service.Short(), x.Percent, MaxSpill)
		}
	}
	return nil
}
