package api

import (
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// troubles returns Troubles, also of a status that has only the texts.
func (c *ClusterStatus) troubles() (out []rota.Trouble) {
	if c.Troubles != nil {
		return c.Troubles
	}
	for _, text := range c.Trouble {
		out = append(out, rota.ParseTrouble("", text))
	}
	for _, text := range c.Others {
		t := rota.ParseTrouble("", text)
		for _, node := range labels(c.Members) {
			if rest, ok := strings.CutPrefix(text, node+": "); ok {
				t = rota.ParseTrouble(node, rest)
			}
			for _, kind := range []string{rota.TroubleSilent, rota.TroubleStale} {
				if strings.HasPrefix(text, node+" "+kind) {
					t = rota.Trouble{Kind: kind, Node: node, Text: text[len(node)+1:]}
				}
			}
		}
		out = append(out, t)
	}
	return out
}
