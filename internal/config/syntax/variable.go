package syntax

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/rota-dns/rota/internal/util/text"
)

// substitute replaces ${NAME} by the variable's value; $${ stands for ${.
func (p *Parser) substitute(n *Node) {
	if p.o.Env == nil || !strings.Contains(n.Text, "${") {
		return
	}
	var b strings.Builder
	if name, ok := strings.CutPrefix(strings.TrimSuffix(n.Text, "}"), "${"); ok && VariableName.MatchString(name) && n.Text != "${"+name {
		n.WholeVariable = name
	}
	for s := n.Text; ; {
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
		if !VariableName.MatchString(name) {
			p.in.Fail(n.At, "write $${ for a literal ${", "malformed variable: want ${NAME}, without a default")
			n.Bad = true
			return
		}
		if !p.insert(n.At, 0) {
			n.Bad = true
			return
		}
		value, ok := p.o.Env(name)
		switch {
		case !p.insert(n.At, len(value)):
			n.Bad = true
		case !ok:
			p.in.Fail(n.At, "set it for this command, or write {env: "+name+"} if the value is a secret",
				"environment variable %s is not set", name)
			n.Bad = true
		case !utf8.ValidString(value) || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' }):
			p.in.Fail(n.At, "", "environment variable %s holds bytes that are no text", name)
			n.Bad = true
		case len(value) > maxVariable:
			p.in.Fail(n.At, "", "environment variable %s is larger than %d KiB", name, maxVariable>>10)
			n.Bad = true
		}
		if n.HasVariable = true; text.SecretName(name) {
			n.SecretVariables = append(n.SecretVariables, Variable{name, text.NewSecret(value, "")})
			p.in.HideSecret(value)
		}
		if value == "" {
			n.EmptyVariable = name
		}
		b.WriteString(value)
		s = s[i+end+1:]
	}
	n.Text = b.String()
}

// VariableName matches the name of an environment variable.
var VariableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
