package state

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Authority says which root certificates (CAs) nodes and agents trust. The state has one after the first change of the CA; before, only the
// files of the nodes say it. Everything in it is public.
//
// A change has three steps, so that all members trust each other at any time: all trust the new root beside the old one; all get a certificate
// of the new root; the old root is removed.
type Authority struct {
	Roots  []Root    `json:"roots"`            // trusted, the oldest first
	Signs  string    `json:"signs"`            // ID of the root that signs new certificates
	Next   string    `json:"next,omitempty"`   // ID of the root that will sign when all trust it; empty: no change, or it already signs
	Begun  time.Time `json:"begun"`            // when the last change began
	Since  time.Time `json:"since"`            // when the current step began; set by Apply
	Author string    `json:"author,omitempty"` // who asked for the change

	// WithoutAgents means that the change does not wait for agents that do not answer or are too old for it. They have to join again.
	WithoutAgents bool `json:"without_agents,omitempty"`
}

// Root is the certificate of an authority.
type Root struct {
	ID   string `json:"id"` // SHA-256 of the certificate, in hexadecimal
	Cert []byte `json:"cert"`
}

// Bounds of an Authority.
const (
	maxRoots    = 16
	maxRootCert = 8 << 10 // bytes
)

// Authority returns the trusted roots, or nil if the CA was never changed. The result must not be changed.
func (m *Members) Authority() *Authority { return m.authority }

// Changing reports whether a change of the CA is under way, so that several roots are trusted.
func (a *Authority) Changing() bool { return a != nil && len(a.Roots) > 1 }

// Has reports whether a root is trusted.
func (a *Authority) Has(id string) bool {
	return slices.ContainsFunc(a.Roots, func(r Root) bool { return r.ID == id })
}

func (m *Members) applyAuthority(a *Authority, now time.Time) error {
	if a == nil || len(a.Roots) == 0 || len(a.Roots) > maxRoots {
		return fmt.Errorf("wants 1 to %d trusted roots", maxRoots)
	}
	for i, r := range a.Roots {
		if r.ID == "" || len(r.Cert) == 0 || len(r.Cert) > maxRootCert || slices.ContainsFunc(a.Roots[:i], func(o Root) bool { return o.ID == r.ID }) {
			return errors.New("has a root without id or certificate, or the same root twice")
		}
	}
	if !a.Has(a.Signs) || a.Next != "" && !a.Has(a.Next) || a.Next == a.Signs {
		return errors.New("names a root that is not trusted, or the same root as old and new")
	}
	next := *a
	next.Since = now
	m.authority = &next
	return nil
}

// AuthorityProgress is how far a node or an agent is in a change of the CA.
type AuthorityProgress struct {
	Name  string
	Agent bool
	Voter bool

	Away   string   // why it does not answer; empty: the fields below are known
	Trusts []string // IDs of the roots that a node trusts
	Proof  string   // ID of the root that signed a node's certificate
	Keys   []string // IDs of the roots whose keys a node has
	Behind string   // why the last attempt of a node failed

	Follows bool // an agent trusts the roots of Authority, and its certificate is from the one that signs
	Unable  bool // the version of an agent is too old
}

// AuthorityLag is a node or an agent that a change of the CA waits for.
type AuthorityLag struct {
	AuthorityProgress
	Why string
}

// agentTime is how long a step waits for agents that answer but have not done it, if WithoutAgents is set.
const agentTime = time.Minute

// agentReport is how long after the beginning of a change no agent counts as absent: agents connect to each node every ten seconds, and a node
// that has just started does not know them yet.
const agentReport = 15 * time.Second

// Lagging returns the members that the current step waits for. If there are none, NextStep may follow.
func (a *Authority) Lagging(all []AuthorityProgress, now time.Time) []AuthorityLag {
	var out []AuthorityLag
	for _, f := range all {
		if why := a.whyLagging(f, now); why != "" {
			if f.Behind != "" {
				why += ": " + f.Behind
			}
			out = append(out, AuthorityLag{f, why})
		}
	}
	return out
}

// LeftBehind returns the agents that WithoutAgents leaves behind.
func (a *Authority) LeftBehind(all []AuthorityProgress, now time.Time) []AuthorityLag {
	waits := *a
	waits.WithoutAgents = false
	return slices.DeleteFunc(waits.Lagging(all, now), func(l AuthorityLag) bool { return !l.Agent || a.whyLagging(l.AuthorityProgress, now) != "" })
}

func (a *Authority) whyLagging(f AuthorityProgress, now time.Time) string {
	signs := a.Signs
	if a.Next != "" {
		signs = a.Next
	}
	switch {
	case f.Agent && (f.Follows || a.WithoutAgents && (f.Away != "" && now.Sub(a.Begun) > agentReport || f.Unable || now.Sub(a.Since) > agentTime)):
		return ""
	case f.Away != "":
		return f.Away
	case f.Unable:
		return "its version is too old for a change of the CA"
	case f.Agent:
		return "it does not use the new CA yet"
	case slices.ContainsFunc(a.Roots, func(r Root) bool { return !slices.Contains(f.Trusts, r.ID) }):
		return "it does not trust the new CA yet"
	case f.Voter && !slices.Contains(f.Keys, signs):
		return "it does not have the key of the new CA yet"
	case a.Next == "" && f.Proof != signs:
		return "it has no certificate of the new CA yet"
	case a.Next == "" && slices.ContainsFunc(f.Trusts, func(id string) bool { return !a.Has(id) }):
		return "it still trusts the old CA"
	}
	return ""
}

// NextStep returns the authority for the next step.
func (a *Authority) NextStep() Authority {
	next := *a
	if a.Next != "" {
		next.Signs, next.Next = a.Next, ""
		return next
	}
	next.Roots = slices.DeleteFunc(slices.Clone(a.Roots), func(r Root) bool { return r.ID != a.Signs })
	return next
}

// NextKeyLost reports whether no node has the key of the new root, although all nodes answer.
func (a *Authority) NextKeyLost(all []AuthorityProgress) bool {
	return a.Next != "" && !slices.ContainsFunc(all, func(f AuthorityProgress) bool {
		return !f.Agent && (f.Away != "" || slices.Contains(f.Keys, a.Next))
	})
}

// Begin returns the change that replaces the signing root by next. If a is nil, was and signs are the roots in the files of the nodes.
func (a *Authority) Begin(was []Root, signs string, next Root) Authority {
	if a != nil {
		was, signs = a.Roots, a.Signs
		if a.Next != "" { // the root of an unfinished change never signed
			was = slices.DeleteFunc(slices.Clone(was), func(r Root) bool { return r.ID == a.Next })
		}
	}
	return Authority{Roots: append(slices.Clip(was), next), Signs: signs, Next: next.ID}
}
