package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

func TestSecretIsNeverShown(t *testing.T) {
	type holder struct {
		S Secret
		P *Secret
	}
	s := text.NewSecret("hush", "file:/x")
	h := holder{s, &s}
	var shown []string
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		shown = append(shown, fmt.Sprintf(verb, s), fmt.Sprintf(verb, &s), fmt.Sprintf(verb, h))
	}
	j, _ := json.Marshal(h)
	y, _ := yaml.Dump(h)
	var log bytes.Buffer
	slog.New(slog.NewTextHandler(&log, nil)).Info("x", "s", s, "h", h)
	slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "s", s, "h", h)
	shown = append(shown, string(j), string(y), log.String(), s.String(), s.GoString())
	for _, text := range shown {
		if strings.Contains(text, "hush") || strings.Contains(text, fmt.Sprintf("%x", "hush")) {
			t.Errorf("shown in %q", text)
		}
	}
	if s.Reveal() != "hush" {
		t.Error("Reveal")
	}
}

func TestSecretsComeFrom(t *testing.T) {
	text := `
api: {tokens: [{name: a, role: viewer, token: {file: a.token}}, {name: b, role: operator, token: {env: B}}, {name: c, role: admin, token: {credential: c}}]}
keys:
  whole: {file: k.key}
  line: {file: k.private}
  base: {algorithm: hmac-sha384, name: dnskey., secret: {file: base}}
  cred: {secret: {credential: tsig}}
  weak: {algorithm: hmac-sha1, allow_weak: true, secret: {file: base}}
`
	files := tree{
		"/etc/rota/a.token": "A-0123456789abcdef\n", "/run/credentials/c": " C-0123456789abcdef ", "/etc/rota/k.key": bindKey, "/run/credentials/tsig": bindKey, "/etc/rota/base": secret64 + "\n",
		"/etc/rota/k.private": "upd.example. IN KEY 512 3 163 " + secret64 + "\n",
	}
	o := options(files)
	o.Env = environment("B", "BB-0123456789abcdef", "CREDENTIALS_DIRECTORY", "/run/credentials")
	c, err := Parse("/etc/rota/rota.yaml", []byte(text), o)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"A-0123456789abcdef", "BB-0123456789abcdef", "C-0123456789abcdef"} {
		if got := c.API.Tokens[i].Token.Reveal(); got != want {
			t.Errorf("token %d: %q", i, got)
		}
	}
	for name, want := range map[string]string{
		"whole": "ddns. hmac-sha512.", "line": "upd.example. hmac-sha256.", "base": "dnskey. hmac-sha384.", "cred": "ddns. hmac-sha512.", "weak": "weak. hmac-sha1.",
	} {
		k := c.Keys[name]
		if got := string(k.Name) + " " + k.Algorithm; got != want || k.Secret.Reveal() != secret64 {
			t.Errorf("%s: %s", name, got)
		}
	}
	if w := said(c.Warnings); !strings.Contains(w, "weak algorithm hmac-sha1") || len(c.Warnings) != 2 {
		t.Errorf("warnings: %s", w) // no service is configured, too
	}
	out := fmt.Sprintf("%+v %#v %s", c, c, c.Effective())
	if j, err := json.Marshal(c); err != nil || strings.Contains(string(j)+out, secret64) || strings.Contains(out, "BB") {
		t.Errorf("a secret is shown: %v %s", err, out)
	}
}

func TestBadSecretsAreNotRepeated(t *testing.T) {
	const hush = "hush-hush-hush"
	for name, text := range map[string]string{
		"not base64":     "keys: {k: {secret: " + hush + "}}",
		"in a URL":       with("endpoints: [192.0.2.1]\npublish: \"rfc2136://a/example.org?key=" + hush + "\""),
		"beside a typo":  "keys:\n  k:\n    secret: '" + hush + "'\n    algoritm: x\n",
		"unclosed":       "keys: {k: {secret: \"" + hush + "}}",
		"token list":     "api: {tokens: [{nam: x, token: " + hush + "}]}",
		"json":           `{"keys": {"k": {"secret": "` + hush + `"}}}`,
		"user in a URL":  with("endpoints: [192.0.2.1]\ncheck: \"http://me:" + hush + "@{}/\""),
		"file":           "keys: {k: {file: bad}}",
		"file of base64": "keys: {k: {secret: {file: bad}}}",
		"folded":         "keys:\n  k:\n    secret: >-\n      " + hush + "\n    x: 1\n",
	} {
		o := options(tree{"/etc/rota/bad": hush})
		_, err := Parse("/etc/rota/rota.yaml", []byte(text), o)
		if err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		all, _ := errors.AsType[*syntax.Errors](err)
		j, _ := json.Marshal(all)
		if strings.Contains(err.Error()+string(j), hush) {
			t.Errorf("%s: repeated:\n%v", name, err)
		}
	}
}

func TestBadSecrets(t *testing.T) {
	for in, want := range map[string]string{
		"{file: none}":       "no such file",
		"{env: NONE}":        "NONE is not set",
		"{credential: none}": "no such file",
		"{file: empty}":      "is empty",
		"{file: a, env: B}":  "one of",
		"{}":                 "one of",
		"{fil: a}":           `did you mean "file"?`,
		"{credential: ../a}": "no name of a credential",
		"{file: huge}":       "larger than 64 KiB",
		"{file: two}":        "several keys",
		"{file: odd}":        "algorithm",
		"{file: nosecret}":   "without secret",
	} {
		files := tree{
			"/etc/rota/empty": "\n", "/etc/rota/huge": strings.Repeat("x", maxSecret+1), "/etc/rota/two": bindKey + bindKey,
			"/etc/rota/odd": "key a { algorithm rot13; secret \"aa==\"; };", "/etc/rota/nosecret": "key a { algorithm hmac-sha256; };",
		}
		if ps := problems(t, "keys: {k: {secret: "+in+"}}", files); !strings.Contains(said(ps), want) {
			t.Errorf("%s: got\n%swant %s", in, said(ps), want)
		}
	}
	if ps := problems(t, "keys: {k: {algorithm: hmac-md5, secret: {file: b}}}", tree{"/etc/rota/b": secret64}); !strings.Contains(said(ps), "weak algorithm") {
		t.Error(said(ps))
	}
	c := parse(t, "keys: {k: {secret: {file: b.open}}}", tree{"/etc/rota/b.open": secret64})
	if !strings.Contains(said(c.Warnings), "can be read by everybody") {
		t.Error(said(c.Warnings))
	}
}

func TestNoSecretsReadsNone(t *testing.T) {
	o := options(tree{"/etc/rota/fra.nets": "192.0.2.0/24"})
	o.Env, o.NoSecrets = environment(), true
	if _, err := Parse("/etc/rota/rota.yaml", []byte(example(t, "min-rfc2136.yaml")), o); err != nil {
		t.Error(err)
	}
	if _, err := Parse("/etc/rota/rota.yaml", []byte(example(t, "full.yaml")), o); err != nil {
		t.Error(err)
	}
}

// Every secret is read in the same way, however its file was written. The hidden character is refused by name.
func TestSecretsAsPeopleSaveThem(t *testing.T) {
	const text = `
api: {tokens: [{name: a, role: viewer, token: {file: SECRET}}]}
keys: {k: {secret: {file: KEY}}}
publish:
  cf: {type: cloudflare, token: {file: SECRET}}
  hook: {type: webhook, url: "https://a.example.org", secret: {file: SECRET}, zones: example.org}
notify:
  - {type: webhook, name: chat, url: {file: URL}, token: {file: SECRET}, secret: {file: SECRET}}
  - {type: email, server: mail.example.org, from: a@example.org, to: b@example.org, user: a, password: {file: SECRET}}
services: {www.example.org: {endpoints: [192.0.2.1], check: "tcp://{}:1", publish: [cf, hook]}}
`
	const token = "0123456789abcdef0123456789abcdef"
	for _, form := range []string{"%s", "%s\r\n", "\ufeff%s\n", `"%s"`, "'%s'\n", "export A_TOKEN=%s\n", "# rota's\nA_TOKEN=\"%s\"\n", "\u00a0%s\u200b\n"} {
		o := options(tree{"/etc/rota/SECRET": fmt.Sprintf(form, token), "/etc/rota/KEY": fmt.Sprintf(form, secret64), "/etc/rota/URL": fmt.Sprintf(form, "https://hooks.example.org/a")})
		c, err := Parse("/etc/rota/rota.yaml", []byte(text), o)
		if err != nil {
			t.Errorf("%q: %v", form, err)
			continue
		}
		hook, mail := c.Receivers[0].Settings.(*notify.Webhook), c.Receivers[1].Settings.(*notify.Email)
		got := []string{c.API.Tokens[0].Token.Reveal(), hook.Token.Reveal(), hook.Secret.Reveal(), mail.Password.Reveal()}
		for _, s := range got {
			if s != token {
				t.Errorf("%q: read as %q", form, s)
			}
		}
		if c.Keys["k"].Secret.Reveal() != secret64 || hook.URL.Reveal() != "https://hooks.example.org/a" {
			t.Errorf("%q: key %q, URL %q", form, c.Keys["k"].Secret.Reveal(), hook.URL.Reveal())
		}
		if said := strings.Contains(said(c.Warnings), "is read without"); said != strings.ContainsAny(form, `"'=`) {
			t.Errorf("%q: warnings: %s", form, c.Warnings)
		}
	}
	for form, want := range map[string]string{
		"0123456789\u200babcdef": "has a zero width space, U+200B, as character 11",
		"Bearer 0123456789ab":    "the beginning of an HTTP header stands before the token",
		"X-Api-Key: 0123456789":  "the beginning of an HTTP header stands before the token",
		"0123456789\nabcdef0123": "several lines",
		"***":                    "want at least",
	} {
		ps := problems(t, "api: {tokens: [{name: a, role: viewer, token: {file: t}}]}", tree{"/etc/rota/t": form})
		if !strings.Contains(said(ps), want) {
			t.Errorf("%q: got\n%swant %s", form, said(ps), want)
		}
	}
	// A passphrase may have a colon, and a text stars that hide nothing.
	for _, text := range []string{
		"api: {tokens: [{name: a, role: viewer, token: {file: t}}]}", with("endpoints: [192.0.2.1]\ncheck: {type: tcp, port: 25, send: '*** hello ***'}"),
	} {
		if _, err := Parse("/etc/rota/rota.yaml", []byte(text), options(tree{"/etc/rota/t": "horse: battery staple"})); err != nil {
			t.Error(err)
		}
	}
	// What was hidden in a printed configuration never becomes the secret.
	for _, text := range []string{
		"publish: {p: {type: cloudflare, token: '***'}}", "notify: [{type: webhook, url: 'https://hooks.example.org/***'}]", "keys: {k: {secret: '***'}}",
		with("endpoints: [192.0.2.1]\ncheck: {type: http, header: {X-Api-Key: '***'}}"), with("endpoints: [192.0.2.1]\ncheck: 'https://{}/?token=***'"),
		with("endpoints: [192.0.2.1]\ncheck: {type: http, method: POST, data: '***'}"),
	} {
		if ps := problems(t, text); !strings.Contains(said(ps), "has ***, which is written where a secret was hidden") {
			t.Errorf("%s: got\n%s", text, said(ps))
		}
	}
}

// Who starts rota learns that a check sends another text than its file has, and why the file cannot be used.
func TestSecretOfCheck(t *testing.T) {
	for _, c := range []struct{ text, warning, problem string }{
		{text: "abc123"},
		{text: "'abc123'", warning: "secret file:/etc/rota/p is read without the quotes around it"},
		{text: "ab\u00a0c123", problem: "secret file:/etc/rota/p has a no-break space"},
	} {
		auth := "auth: {user: a, password: {file: p}}"
		text := "dns: {zones: {example.org: {ns: [ns.example.net]}}}\nchecks: {c: {type: https, " + auth + "}}\nservices: {a.example.org: {check: c, endpoints: [192.0.2.1, 192.0.2.2]}, b.example.org: {check: c, endpoints: [192.0.2.1]}}"
		got, err := Parse("/etc/rota/rota.yaml", []byte(text), options(tree{"/etc/rota/p": c.text}))
		if (err == nil) != (c.problem == "") || err != nil && strings.Count(err.Error(), c.problem) != 1 {
			t.Errorf("%q: %v, want %q", c.text, err, c.problem)
		}
		if err == nil && (strings.Count(said(got.Warnings), "is read without") != min(1, len(c.warning)) || !strings.Contains(said(got.Warnings), c.warning)) {
			t.Errorf("%q: warnings %s, want %q", c.text, said(got.Warnings), c.warning)
		}
	}
}

func TestReadPlace(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	secret := write("secret", []byte(" s3cret\r\n"))
	blank, big := write("blank", []byte(" \n")), write("big", bytes.Repeat([]byte("s3cret"), 1<<18))
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	o := Options{Env: environment("TOKEN", "t0ken\n", "BLANK", " ", "CREDENTIALS_DIRECTORY", dir)}
	for p, want := range map[rota.SecretSource]string{"file:" + rota.SecretSource(secret): " s3cret\r\n", "env:TOKEN": "t0ken\n", "credential:secret": " s3cret\r\n"} {
		if got, err := ReadPlace(p, o); err != nil || string(got) != want {
			t.Errorf("%s is %q, %v; want %q", p, got, err, want)
		}
	}
	for p, want := range map[rota.SecretSource]string{
		"":                                 `"" is no reference to a secret: want file:PATH, env:NAME or credential:NAME`,
		"file:":                            `"file:" is no reference to a secret: want file:PATH, env:NAME or credential:NAME`,
		"https://x/":                       `"https://x/" is no reference to a secret: want file:PATH, env:NAME or credential:NAME`,
		"file:secret":                      "file:secret is no absolute path",
		"file:/none/such":                  "file /none/such: no such file",
		"file:" + rota.SecretSource(dir):   "file " + dir + ": is a directory; name a file, which may hold include: [DIRECTORY/*.yaml]",
		"file:" + rota.SecretSource(pipe):  "file " + pipe + ": is no regular file (p---------)",
		"file:" + rota.SecretSource(blank): "file " + blank + " is empty",
		"file:" + rota.SecretSource(big):   "file " + big + ": is larger than 1 MiB, the limit",
		"env:NONE":                         "environment variable NONE is not set",
		"env:BLANK":                        "environment variable BLANK is empty",
		"credential:none":                  "credential " + dir + "/none: no such file",
		"credential:../" + "etc/passwd":    "credential:../etc/passwd is no name of a credential",
		"credential:..":                    "credential " + filepath.Dir(dir) + ": is a directory; name a file, which may hold include: [DIRECTORY/*.yaml]",
	} {
		got, err := ReadPlace(p, o)
		if err == nil || err.Error() != want || got != nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %q, %v; want %s", p, got, err, want)
		}
	}
	if _, err := ReadPlace("credential:x", Options{Env: environment()}); err == nil || err.Error() != `credential "x": systemd passed no credentials to this process` {
		t.Error(err)
	}
}

// rootsFiles is a tree whose files below /etc, except certificates, only root may read.
type rootsFiles struct{ tree }

func (r rootsFiles) Read(name string, limit int) (string, fs.FileMode, error) {
	if _, exists := r.tree[name]; exists && strings.HasPrefix(name, "/etc/") && !strings.HasSuffix(name, ".crt") {
		return "", 0, fmt.Errorf("may not be read by this user: %w", fs.ErrPermission)
	}
	return r.tree.Read(name, limit)
}

// A file in /etc/rota and the credential of its name are the same secret, for root and for the user of the unit.
func TestFileAndCredential(t *testing.T) {
	const file, passed = "ZmlsZSBvZiByb290", "cGFzc2VkIGJ5IHN5c3RlbWQ="
	files := tree{
		"/etc/rota/tsig.key": file, "/etc/bind/tsig.key": file, "/run/credentials/tsig.key": passed,
		"/etc/rota/new.key": file, "/run/credentials/new.key": "\n", "/etc/rota/own.key": file,
	}
	for _, c := range []struct {
		secret          string
		unit, permitted bool
		want            string // the secret, or a part of the error
	}{
		{"{file: tsig.key}", true, false, passed},
		{"{file: tsig.key}", true, true, file}, // a reload gets the newer one
		{"{credential: tsig.key}", true, true, passed},
		{"{credential: tsig.key}", false, true, file},
		{"{credential: none}", false, true, "systemd passed no credentials"},
		{"{file: /etc/bind/tsig.key}", true, false, "LoadCredential=tsig.key:/etc/bind/tsig.key with `systemctl edit rota`, write {credential: tsig.key}"},
		{"{file: own.key}", true, false, "run `rota secret add own.key` if you have not yet; in any case, restart rota"},
		{"{file: new.key}", true, false, "restart rota"},
	} {
		o := options(files)
		if o.Env = environment(); c.unit {
			o.Env = environment("CREDENTIALS_DIRECTORY", "/run/credentials")
		}
		if !c.permitted {
			o.filesystem = rootsFiles{files}
		}
		var got string
		if cfg, err := Parse("/etc/rota/rota.yaml", []byte("keys: {k: {secret: "+c.secret+"}}"), o); err != nil {
			got = err.Error()
		} else {
			got = cfg.Keys["k"].Secret.Reveal()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// Listeners read their private keys later, by the path.
func TestPrivateKeyAsCredential(t *testing.T) {
	o := options(nil)
	o.filesystem = rootsFiles{tree{"/etc/rota/api.crt": certPEM, "/etc/rota/api.key": keyPEM, "/run/credentials/api.key": keyPEM}}
	o.Env = environment("CREDENTIALS_DIRECTORY", "/run/credentials")
	c, err := Parse("/etc/rota/rota.yaml", []byte("api: {tls: {cert: api.crt, key: api.key}}"), o)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(c.Effective()); !strings.Contains(got, "/run/credentials/api.key") {
		t.Errorf("the key is not the credential:\n%s", got)
	}
}
