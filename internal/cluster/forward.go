package cluster

import (
	"context"
)

// CheckRemovable is Membership.CheckRemovable.
//
//go:fix inline
func (n *Node) CheckRemovable(id string) error { return n.Membership.CheckRemovable(id) }

// AddNonvoter is Membership.AddNonvoter.
//
//go:fix inline
func (n *Node) AddNonvoter(ctx context.Context, node Member) error {
	return n.Membership.AddNonvoter(ctx, node)
}

// AddVoter is Membership.AddVoter.
//
//go:fix inline
func (n *Node) AddVoter(ctx context.Context, node Member) error {
	return n.Membership.AddVoter(ctx, node)
}

// AddJoiningVoter is Membership.AddJoiningVoter.
//
//go:fix inline
func (n *Node) AddJoiningVoter(ctx context.Context, node Member) error {
	return n.Membership.AddJoiningVoter(ctx, node)
}

// Promote is Membership.Promote.
//
//go:fix inline
func (n *Node) Promote(ctx context.Context, id string) error { return n.Membership.Promote(ctx, id) }

// Demote is Membership.Demote.
//
//go:fix inline
func (n *Node) Demote(ctx context.Context, id string) error { return n.Membership.Demote(ctx, id) }

// Remove is Membership.Remove.
//
//go:fix inline
func (n *Node) Remove(ctx context.Context, id string) error { return n.Membership.Remove(ctx, id) }

// UnreachableVoters is Membership.UnreachableVoters.
//
//go:fix inline
func (n *Node) UnreachableVoters(beside string) []Member {
	return n.Membership.UnreachableVoters(beside)
}
