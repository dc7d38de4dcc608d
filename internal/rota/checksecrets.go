package rota

import (
	"strings"

	"github.com/rota-dns/rota/internal/util/text"
)

// Shown returns the check with its secrets hidden.
func (c Check) Shown() Check {
	c.Name, c.Path = text.Hide(c.Name), text.HidePath(c.Path)
	for _, sent := range []*string{&c.Data, &c.Send, &c.SendHex} {
		if *sent != "" {
			*sent = text.Hidden
		}
	}
	var fields []Header
	for _, h := range c.Header {
		h.Value = text.HideHeader(h.Name, h.Value)
		fields = append(fields, h)
	}
	c.Header = fields
	return c
}

// Secrets lists the secrets that Shown hides, to find them in an endpoint's answers.
func (c *Check) Secrets() []string {
	var out []string
	for _, sent := range []string{c.Data, c.Send, c.SendHex} {
		if sent = strings.TrimSpace(sent); sent != "" {
			out = append(out, sent)
		}
	}
	out = append(out, text.SecretsInPath(c.Path)...)
	for _, h := range c.Header {
		if text.HideHeader(h.Name, h.Value) != h.Value {
			out = append(out, h.Value)
		}
	}
	return out
}
