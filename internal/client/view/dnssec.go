package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/humanize"
)

var trustTexts = map[dnssec.Trust]string{
	dnssec.TrustSecure:   "secure",
	dnssec.TrustNoDS:     "no DS at the parent, so resolvers do not validate it",
	dnssec.TrustWrongDS:  "BROKEN: the parent has a DS without a key, so validating resolvers answer SERVFAIL",
	dnssec.TrustNoParent: "not delegated, so resolvers need its key as a trust anchor",
	dnssec.TrustUnknown:  "unknown: rota has no answer from a name server of the parent zone",
}

// WriteSignedZone writes a zone for `rota dnssec status`.
func WriteSignedZone(b *strings.Builder, z api.SignedZoneView) {
	line := func(title, text string) {
		if text != "" {
			fmt.Fprintf(b, "  %-11s %s\n", title, text)
		}
	}
	fmt.Fprintf(b, "%s: %s\n", z.Zone, trustTexts[z.Trust])
	for _, k := range z.Keys {
		line(fmt.Sprint("key ", k.Tag), string(k.Step))
	}
	if !z.Expires.IsZero() {
		line("signatures", "valid until "+z.Expires.Format(time.DateOnly)+" or later")
	}
	var answers []string // a top-level domain may have 26 addresses that say the same
	servers := map[string][]string{}
	for _, s := range z.Parent {
		text := parentAnswer(s, z.Keys)
		if servers[text] == nil {
			answers = append(answers, text)
		}
		servers[text] = append(servers[text], s.Server)
	}
	for _, text := range answers {
		line("parent", humanize.Few(servers[text], ", ")+": "+text)
	}
	if !strings.Contains(z.WaitsFor, z.Unknown) {
		line("parent", z.Unknown)
	}
	for _, s := range z.Servers {
		line("server", s.Server+": "+serverAnswer(s))
	}
	line("waits for", z.WaitsFor)
	line("to do", z.Advice)
}

func serverAnswer(s api.ZoneServerView) string {
	var tags []string
	for _, tag := range s.Signers {
		tags = append(tags, fmt.Sprint(tag))
	}
	if len(tags) == 0 {
		return cmp.Or(s.Error, "unsigned")
	}
	return "signs with key " + strings.Join(tags, " and ")
}

func parentAnswer(s api.ParentServerView, keys []api.ZoneKeyView) string {
	var tags []string
	for _, ds := range s.DS {
		tag, rest, _ := strings.Cut(ds, " ")
		algorithm, _, _ := strings.Cut(rest, " ")
		switch i := slices.IndexFunc(keys, func(k api.ZoneKeyView) bool { return fmt.Sprint(k.Tag) == tag && k.Step != dnssec.KeyNew }); {
		case i < 0 || s.Trust != dnssec.TrustWrongDS || keys[i].DS == ds:
		case strings.HasPrefix(keys[i].DS, tag+" "+algorithm+" "):
			tag += " (its digest differs from the key's)"
		default:
			tag += " (its algorithm differs from the key's)"
		}
		tags = append(tags, tag)
	}
	switch {
	case s.Error != "":
		return s.Error
	case len(tags) == 0:
		return "no DS"
	}
	return fmt.Sprintf("DS %s, TTL %s", strings.Join(tags, " and "), humanize.Span(time.Duration(s.TTL)*time.Second))
}
