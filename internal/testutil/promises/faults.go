package promises

import (
	"regexp"
	"slices"
	"time"
)

// oneTrouble is the longest pause within one trouble, such as a crash loop or a node that restarts again and again.
const oneTrouble = time.Minute

// fault is a broken part that takes some protection away, whether or not clients feel it.
type fault struct {
	what   string
	lasts  times
	server string // empty unless a server is dead

	words []string // a text that has any of these words names the part
	// Alerts of these kinds are about such a fault, whatever their texts are. Without kinds, the text decides.
	kinds []string
}

// faults lists the dead servers, the stopped nodes and the DNS that cannot be written.
func (r *Record) faults() (out []fault) {
	for _, server := range r.servers() {
		out = append(out, fault{what: "the dead server " + server, lasts: r.dead(server), server: server, words: []string{server}})
	}
	for _, n := range r.Nodes {
		out = append(out, fault{
			what: "the stopped node " + n.Name, lasts: r.absent(n), words: []string{n.Name}, kinds: []string{"silent", "undecided"},
		})
	}
	return append(out, fault{what: "the failing primary", lasts: r.when("", DNSFails), words: r.DNS, kinds: []string{"failing"}})
}

func (r *Record) deadNameServers() fault {
	return fault{what: "the dead name servers", lasts: r.when("", NameServersDead), kinds: []string{"differs"}}
}

func (f fault) isNamedIn(m Message) bool { return mentions(m.Title+"\n"+m.Text, f.words...) }

// isToldBy reports whether an alert tells of the fault, which has lasted since a given time.
func (f fault) isToldBy(a alert, since time.Duration) bool {
	if slices.Contains(f.kinds, a.kind) {
		return a.kind != "silent" || mentions(a.text, f.words...) // another node may be the silent node
	}
	return f.kinds == nil && a.described >= since && mentions(a.text, f.words...)
}

// mentions reports whether a text has one of the words. 192.0.2.11 does not mention 192.0.2.1, and neither does
// 192.0.2.1:3648, which is the address of a node.
func mentions(text string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		whole := regexp.MustCompile(`\b` + regexp.QuoteMeta(word) + `\b(:3648)?`)
		return slices.Contains(whole.FindAllString(text, -1), word)
	})
}
