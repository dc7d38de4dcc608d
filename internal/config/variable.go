package config

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/rota"
)

// substitute replaces ${NAME} by the variable's value; $${ stands for ${.
func (p *parser) substitute(n *node) {
	if p.o.env == nil || !strings.Contains(n.text, "${") {
		return
	}
	var b strings.Builder
	if name, ok := strings.CutPrefix(strings.TrimSuffix(n.text, "}"), "${"); ok && variable.MatchString(name) && n.text != "${"+name {
		n.whole = name
	}
	for s := n.text; ; {
		i := strings.Index(s, "${")
		if i < 0 {
			b.WriteString(s)
			break
		}
		if i > 0 && s[i-1] == '$' {
			b.WriteString(s[:i-1] + "${")
			s = s[i+2:]
			continue
		}
		b.WriteString(s[:i])
		end := strings.IndexByte(s[i:], '}')
		name := ""
		if end > 0 {
			name = s[i+2 : i+end]
		}
		if !variable.MatchString(name) {
			p.in.fail(n.at, "write $${ for a literal ${", "malformed variable: want ${NAME}, without a default")
			n.bad = true
			return
		}
		if !p.insert(n.at, 0) {
			n.bad = true
			return
		}
		value, ok := p.o.env(name)
		switch {
		case !p.insert(n.at, len(value)):
			n.bad = true
		case !ok:
			p.in.fail(n.at, "", "environment variable %s is not set", name)
			n.bad = true
		case !utf8.ValidString(value) || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' }):
			p.in.fail(n.at, "", "environment variable %s holds bytes that are no text", name)
			n.bad = true
		case len(value) > maxVariable:
			p.in.fail(n.at, "", "environment variable %s is larger than %d KiB", name, maxVariable>>10)
			n.bad = true
		}
		if n.varied = true; rota.SecretName(name) {
			n.secret = name
			p.in.hideSecret(value)
		}
		b.WriteString(value)
		s = s[i+end+1:]
	}
	n.text = b.String()
}

// variable matches the name of an environment variable.
var variable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
