package config

import (
	"strings"
	"testing"
)

func TestOwnership(t *testing.T) {
	rest := "\nnode: {name: \"a b\"}\n" + with("endpoints: [192.0.2.1]")
	if o := parse(t, "ownership: {registry: txt, owner: prod-eu, prefix: extdns-}"+rest).Ownership; o != (Ownership{"prod-eu", RegistryTXT, "extdns-"}) {
		t.Errorf("%+v", o)
	}
	if o := parse(t, "log: {}"+rest).Ownership; o != (Ownership{"a b", RegistryNone, "_rota."}) {
		t.Errorf("%+v", o)
	}
	long := strings.Repeat("a", 60) + ".example.org"
	if got := said(problems(t, strings.ReplaceAll(using("type: route53", "ownership: {registry: txt, owner: me}"), "www.example.org", long))); !strings.Contains(got, "2:12: service \""+long+"\": the registry's record") {
		t.Error(got)
	}
	for in, want := range map[string]string{
		"{registry: txt}":               `2:14: ownership: "a b" cannot be the owner in a registry's TXT record`,
		"{registry: txt, owner: 'a,b'}": `"a,b" cannot be the owner`,
		"{registry: txtt}":              `did you mean "txt"?`,
		"{prefix: rota}":                `"rota" is no prefix`,
		"{prefix: ''}":                  `"" is no prefix`,
		"{prefix: 'a..'}":               `"a.." is no prefix`,
		"{prefix: 'Rota.'}":             `"Rota." is no prefix`,
		"{registry: txt, owner: me, prefix: " + strings.Repeat("a", 12) + "-}": "",
		"{owner: " + strings.Repeat("a", 129) + "}":                            "want at most 128",
	} {
		if want == "" {
			parse(t, "ownership: "+in+rest)
			continue
		}
		if got := said(problems(t, "ownership: "+in+rest)); !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

func TestOwnerFitsIntoTheFence(t *testing.T) {
	fits, long := strings.Repeat("ä", 21)+"xx", strings.Repeat("ä", 21)+"xxx" // six bytes each, URL-encoded
	published := "\nservices: {a.example.org: {endpoints: [192.0.2.1], publish: \"rfc2136://a\"}}"
	parse(t, "ownership: {owner: "+fits+"}"+published)
	if ps := problems(t, "ownership: {owner: "+long+"}"); len(ps) != 1 || !strings.Contains(said(ps), "1:20: ownership: owner takes 129 bytes") {
		t.Error(said(ps))
	}
	if ps := problems(t, "node: {name: "+long+"}"+published); len(ps) != 1 || !strings.Contains(said(ps), "1:14: node: name is the owner, too, and takes 129 bytes") {
		t.Error(said(ps))
	}
	parse(t, "node: {name: "+long+"}") // nobody is told who owns what
	parse(t, "node: {name: "+long+"}\nownership: {owner: a}"+published)
}

// The name of a node would be another one after a change of leader.
func TestOwnerOfMany(t *testing.T) {
	const alone, many = "node: {name: a}\n", "node: {name: a}\ncluster: {election: raft}\n"
	for in, want := range map[string]string{alone: "a", many: "", many + "ownership: {owner: web}": "web", alone + "ownership: {owner: web}": "web"} {
		if got := parse(t, in).Ownership.Owner; got != want {
			t.Errorf("%s: owner %q, want %q", in, got, want)
		}
	}
}
