package rota

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"time"
)

// This file has the spelling with which events, snapshots and the API say what kind an override is. They have no key
// for Override.Kind.

// The authors of rota's own overrides. People cannot have these names. An event that replaces or ends overrides also
// names their author, so a deploy script cannot end the drain of a reboot, even if both use the same token.
const (
	FailoverAuthor = "rota failover"
	RebootAuthor   = "rota reboot"
	PlannedAuthor  = "planned-maintenance"
)

var storedAuthors = map[OverrideKind]string{
	OverrideForFailover: FailoverAuthor,
	OverrideForReboot:   RebootAuthor,
	OverrideForWindow:   PlannedAuthor,
}

// A configured override is known by an expiry that is never reached. People may have the name of its author.
var storedConfiguredExpiry = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

const storedConfiguredAuthor = "the configuration"

// SetKind sets the kind, and the fields in which it is stored.
func (o *Override) SetKind(kind OverrideKind) {
	o.Kind = kind
	if author, isOwn := storedAuthors[kind]; isOwn {
		o.Author = author
	}
	if kind == OverrideConfigured {
		o.Author, o.Expires = storedConfiguredAuthor, storedConfiguredExpiry
	}
}

// OverrideKindOf returns the kind of the overrides that an event with this author sets or ends.
func OverrideKindOf(author string) OverrideKind {
	for kind, own := range storedAuthors {
		if author == own {
			return kind
		}
	}
	return OverrideByPerson
}

// UnmarshalJSONFrom reads the stored spelling. A struct that embeds an Override inherits this method, and so needs its own.
func (o *Override) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	type withoutMethods Override
	err := json.UnmarshalDecode(in, (*withoutMethods)(o))
	o.Kind = OverrideKindOf(o.Author)
	if o.Expires.Equal(storedConfiguredExpiry) {
		o.Kind = OverrideConfigured
	}
	return err
}
