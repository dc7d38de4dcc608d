package provider

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Refusal is one cause for which some names cannot be written.
type Refusal struct {
	Names []rota.Name `json:"names" nullable:"false"`
	Code  Code        `json:"code"`
	Cause string      `json:"cause"`
	Text  string      `json:"text" doc:"The cause, the server, and what to do."`
}

// maxNamesShown limits the names in the line of a Refusal.
const maxNamesShown = 5

// String returns the names and their cause in one line. For a single name, that is the text of Reason.Error.
func (r Refusal) String() string { return r.subject() + ": " + r.Text }

// Brief is String without the server and the advice.
func (r Refusal) Brief() string { return r.subject() + ": " + r.Cause }

func (r Refusal) subject() string { return humanize.Names(rota.ShortNames(r.Names), maxNamesShown) }

// GroupByCause joins the reasons of single names that differ only in their name. The groups keep the order of the reasons.
func GroupByCause(reasons []*Reason) []Refusal {
	type cause struct {
		code Code
		text string
	}
	var groups []Refusal
	position := map[cause]int{}
	for _, r := range reasons {
		nameless := *r
		nameless.Name, nameless.Zone = "", ""
		c := cause{r.Code, nameless.Error()}
		i, isKnown := position[c]
		if !isKnown {
			i, position[c] = len(groups), len(groups)
			groups = append(groups, Refusal{Code: c.code, Cause: r.Text, Text: c.text})
		}
		groups[i].Names = append(groups[i].Names, r.Name)
	}
	for i := range groups {
		groups[i].Names = slices.Compact(slices.Sorted(slices.Values(groups[i].Names)))
	}
	return groups
}
