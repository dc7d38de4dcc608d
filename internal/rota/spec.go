package rota

import (
	"errors"
	"fmt"
	"slices"
)

// Spec is the part of the configuration that decisions depend on: services, vantages and the quorum.
type Spec struct {
	Services []Service `json:"services"`
	Vantages []Vantage `json:"vantages"`
	Quorum   Quorum    `json:"quorum"`

	Sites []Site `json:"sites,omitempty"` // sorted by name

	Registers []RegisterTemplate `json:"registers,omitempty"` // for hosts that register

	Maintenance []Window `json:"maintenance,omitempty"` // planned

	// Offer is a hash of the parts of the configuration with which requests are built. Empty: requests can add nothing.
	Offer string `json:"offer,omitempty"`

	// Static is a hash of the other records of rota's own name server. If it changes while the state has no zones, all serials change.
	Static string `json:"static,omitempty"`
}

// VantageErrors returns the errors in the list of vantages and the quorum.
func (s Spec) VantageErrors() []error {
	var errs []error
	if slices.ContainsFunc(s.Vantages, func(v Vantage) bool { return v.Name == OwnAgent }) {
		errs = append(errs, fmt.Errorf("a vantage has the name %s, which is reserved", OwnAgent))
	}
	if len(s.Vantages) > 0 {
		// Too few vantages are no error: a cluster grows node by node, and shrinks when a node is lost.
		if _, err := s.Quorum.Needed(s.Quorum.VotesOf(s.Vantages)); err != nil && !errors.Is(err, ErrTooFewVantages) {
			errs = append(errs, err)
		}
	}
	if of := s.Quorum.Of; of != "" && of != "nodes" && of != "sites" {
		errs = append(errs, fmt.Errorf("quorum of %q: want nodes or sites", of))
	}
	if s.Quorum.MaxAge < 0 {
		errs = append(errs, fmt.Errorf("quorum: max_age %v is negative", s.Quorum.MaxAge))
	}
	seen := map[string]bool{}
	for _, v := range s.Vantages {
		if v.Name == "" || seen[v.Name] {
			errs = append(errs, fmt.Errorf("vantage %q is configured twice or has no name", v.Name))
		}
		seen[v.Name] = true
	}
	return errs
}
