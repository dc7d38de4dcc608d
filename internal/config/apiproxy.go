package config

import (
	"fmt"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/util/text"
)

// APIProxy is a reverse proxy that signs people in, and names them in the headers of each request.
type APIProxy struct {
	Secret       Secret
	UserHeader   string
	GroupsHeader string
	Roles        map[string]string // viewer, operator or admin, by group; "*" is for everybody who is signed in
}

var apiProxyKeys = []field{
	{
		key: "secret", doc: "The secret that the proxy sends in the header Rota-Proxy.", shape: secret(), must: true,
		bind: toSecret(func(p *APIProxy) *Secret { return &p.Secret }),
	},
	{
		key: "user", doc: "The header with the person's name. Default: Remote-User.", shape: identityHeader,
		bind: to(func(p *APIProxy) any { return &p.UserHeader }),
	},
	{
		key: "groups", doc: "The header with the person's groups, separated by commas. Default: Remote-Groups.",
		shape: identityHeader, bind: to(func(p *APIProxy) any { return &p.GroupsHeader }),
	},
	{
		key: "roles", doc: `The role of each group. "*" stands for everybody whom the proxy has signed in.`, must: true,
		shape: dict{what: "role of the group", keys: anyKey, key: groupName, of: word("viewer", "operator", "admin")},
		bind:  to(func(p *APIProxy) any { return &p.Roles }),
	},
}

var identityHeader = scalar{want: "the name of a header", json: "string", parse: func(name string) error {
	switch strings.ToLower(name) {
	case "rota-proxy", "authorization", "proxy-authorization", "cookie":
		return fmt.Errorf("the header %s carries a secret, which pages and logs would show: use another header", name)
	}
	return headerName(name)
}}

func groupName(name string) error {
	if name == "" || name != strings.TrimSpace(name) || strings.Contains(name, ",") {
		return fmt.Errorf("the group %q can never match, because rota splits the proxy's header at commas: "+
			"write one group name, without commas or surrounding spaces", short(name))
	}
	return nil
}

// readAPIProxy returns nil if there is no such block.
func readAPIProxy(in *input, n *syntax.Node, tokens []Token) *APIProxy {
	if n == nil {
		return nil
	}
	p := &APIProxy{UserHeader: "Remote-User", GroupsHeader: "Remote-Groups"}
	in.readMap(apiProxyKeys, n, p)
	if roles := n.Get("roles"); roles != nil && len(roles.Entries) == 0 {
		in.Fail(roles.At, "give a group a role, such as {sre: operator}", "api.proxy: roles is empty, so nobody could sign in")
	}
	if !p.Secret.IsZero() && !in.o.NoSecrets {
		checkProxySecret(in, n.Get("secret").At, p.Secret, tokens)
	}
	return p
}

func checkProxySecret(in *input, at syntax.Place, secret Secret, tokens []Token) {
	const makeNew = "make a new secret with `openssl rand -hex 32`"
	if problem, hint := headerTokenProblem(secret); problem != "" {
		in.Fail(at, hint, "api.proxy.secret: %s", problem)
		return
	}
	if bytes := len(secret.Reveal()); bytes < text.MinToken {
		in.Fail(at, makeNew, "api.proxy.secret has %d bytes, want at least %d", bytes, text.MinToken)
		return
	}
	for _, t := range tokens {
		if t.Token.Reveal() == secret.Reveal() {
			in.Fail(at, makeNew, "api.proxy.secret is the same as the token %q, whose holder could act as any person", t.Name)
		}
	}
}
