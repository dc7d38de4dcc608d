package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

// serves reads the clients of a site. They are sorted, so that another order in a generated file changes nothing.
func (b *siteBuilder) serves(s *rota.Site, list *syntax.Node) {
	for _, n := range elements(list) {
		if n.Kind == syntax.Scalar {
			b.serve(s, n)
		} else if file := n.Get("file"); file != nil {
			b.serveFile(s, file)
		}
	}
	slices.Sort(s.Areas)
	slices.SortFunc(s.Networks, netip.Prefix.Compare)
	s.Areas, s.Networks = slices.Compact(s.Areas), slices.Compact(s.Networks)
}

// serveFile reads a file with one entry in each line.
func (b *siteBuilder) serveFile(s *rota.Site, file *syntax.Node) {
	if b.entries > maxServed || b.budget < 0 { // reported before
		return
	}
	path := file.At.Path(file.Text)
	text, _, err := b.Open(path, maxServedText)
	if err != nil {
		b.Fail(file.At, "", "site %q: %s: %v", s.Name, path, err)
		return
	}
	if b.budget -= len(text); b.budget < 0 {
		b.Fail(file.At, "remove comments, or merge networks", "the files of all sites together are larger than %d MiB, the limit", maxServedText>>20)
		return
	}
	src, ok := b.Decode(path, text, len(text))
	if !ok {
		return
	}
	before := b.entries
	for line := 1; line <= src.LineCount() && b.entries <= maxServed; line++ {
		text, _, _ := strings.Cut(src.Line(line), "#")
		if entry := strings.TrimSpace(text); entry != "" {
			column := utf8.RuneCountInString(text[:strings.Index(text, entry)]) + 1
			b.serve(s, &syntax.Node{Kind: syntax.Scalar, Text: entry, At: syntax.Place{File: src, Line: line, Column: column, Width: utf8.RuneCountInString(entry)}})
		}
	}
	if b.entries == before { // a failed download leaves such a file, and all its clients would move
		b.Fail(file.At, "write one network or country in each line, or remove the file from serves", "site %q: %s has no entries", s.Name, path)
	}
}

// serve adds one network or area to a site.
func (b *siteBuilder) serve(s *rota.Site, n *syntax.Node) {
	var err error
	switch b.entries++; {
	case b.entries == maxServed+1:
		b.Fail(n.At, "merge networks, or use countries", "all sites together serve more than %d entries, the limit", maxServed)
	case b.entries > maxServed:
	case syntax.Lookalike(n.Text) != "":
		err = fmt.Errorf("%q holds %s: write %s", short(n.Text), syntax.Lookalike(n.Text), short(strings.Map(syntax.PlainRune, n.Text)))
	case strings.ContainsAny(n.Text, `"'`):
		err = fmt.Errorf("%s has quotes: write it without", short(n.Text))
	case strings.ContainsAny(n.Text, ",;") || meantAsNetwork(n.Text) && strings.ContainsFunc(n.Text, unicode.IsSpace):
		err = fmt.Errorf("%q is not one entry: write a list as [GB, 10.0.0.0/8]; in a file, write only one entry in each line, and comments after #", short(n.Text))
	case meantAsNetwork(n.Text):
		var network netip.Prefix
		if network, err = parseClientNetwork(n.Text); err == nil {
			s.Networks = append(s.Networks, network)
		}
	default:
		err = b.serveArea(s, n)
	}
	if err != nil {
		b.Fail(n.At, "", "site %q: serves: %v", s.Name, err)
	}
}

func meantAsNetwork(s string) bool { return strings.ContainsAny(s, ".:/") }

func (b *siteBuilder) serveArea(s *rota.Site, n *syntax.Node) error {
	area, err := rota.ParseArea(strings.Clone(short(n.Text)))
	if err != nil {
		return err
	}
	if continent := rota.ContinentOfCode(string(area)); continent != "" && !slices.Contains(s.Areas, area) {
		message := fmt.Sprintf("site %q: %s is the country %s", s.Name, area, area.Describe())
		b.Note(n.At, "for the continent write "+string(continent), message)
	}
	s.Areas = append(s.Areas, area)
	if area != rota.AreaDefault && b.firstArea == nil {
		b.firstArea = n
	}
	return nil
}

// parseClientNetwork reads a network of clients, or the address of one.
func parseClientNetwork(s string) (netip.Prefix, error) {
	network := networkOf(s)
	switch {
	case digits(s) == 0 && !strings.Contains(s, ":"):
		return network, fmt.Errorf("%q is no network: if it is a file, write {file: %[1]s}", short(s))
	case !network.IsValid() || strings.Contains(s, "%"):
		return network, fmt.Errorf("%q is no network: want one such as 10.0.0.0/8 or 2001:db8::/32", short(s))
	}
	if inner, offset, ok := clients.EmbeddedIPv4(network.Addr()); ok && network.Bits() >= offset {
		return network, fmt.Errorf("%s is IPv4 inside IPv6, and such clients count as IPv4: write %s", s, netip.PrefixFrom(inner, min(network.Bits()-offset, 32)).Masked())
	}
	return network, prefix.parse(s)
}
