package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
	"github.com/rota-dns/rota/internal/util/textfile"
)

// hidden is what every way of printing a Secret shows.
const hidden = text.Hidden

// Secret is a value that no log, error, answer, metric or dump may show.
type Secret = text.Secret

// errHidden refuses text in which a secret was hidden: it would be taken for the secret.
var errHidden = errors.New("has " + hidden + ", which is written where a secret was hidden: write {file: PATH}, {env: NAME} or {credential: NAME} instead")

// headerTokenProblem says why a token cannot be sent in a header of HTTP, and what to do. It is empty for one that can.
func headerTokenProblem(token Secret) (problem, hint string) {
	first, rest, _ := strings.Cut(token.Reveal(), " ")
	field, named := strings.CutSuffix(first, ":")
	switch {
	case strings.ContainsFunc(token.Reveal(), unicode.IsControl):
		return "the token has several lines", "the token alone, in one line"
	case rest != "" && (strings.EqualFold(first, "Bearer") || named && text.SecretName(field)): // a passphrase may have blanks and colons, too
		return "the beginning of an HTTP header stands before the token", "leave only the token, without the words before it"
	}
	return "", ""
}

// forAll is the bit of a file's mode by which everybody on the machine may read it.
const forAll fs.FileMode = 0o004

func (in *input) warnWorldReadable(at syntax.Place, path string) {
	in.Warn(at, "chmod o-r", "%s can be read by everybody on this machine", path)
}

// secret reads what a secret names. It returns false when there is none or it was refused.
func (in *input) secret(n *syntax.Node) (Secret, bool) {
	if n == nil || n.Bad {
		return Secret{}, false
	}
	if n.Kind == syntax.Scalar && n.WholeVariable != "" {
		value, ok := in.secretValue(n.At, "env:"+n.WholeVariable, n.Text)
		return text.NewSecret(value, "env:"+n.WholeVariable), ok
	}
	if n.Kind == syntax.Scalar {
		in.Warn(n.At, "use {file: PATH}, {env: NAME} or {credential: NAME}", "a secret is written in the configuration itself")
		return text.NewSecret(n.Text, ""), true
	}
	form, v := in.secretForm(n)
	if v == nil {
		return Secret{}, false
	}
	return in.secretFrom(v.At, form, v.Text)
}

// secretForm returns which of file, env and credential an object has, and its value, or nil when there is none or it was refused.
func (in *input) secretForm(n *syntax.Node) (string, *syntax.Node) {
	var given []string
	for _, f := range secretObject().fields {
		if n.Has(f.key) {
			given = append(given, f.key)
		}
	}
	if len(given) != 1 {
		in.Fail(n.At, "", "a secret needs one of {file: PATH}, {env: NAME} and {credential: NAME}")
		return "", nil
	}
	return given[0], n.Get(given[0])
}

// secretFrom reads a secret of the form file, env or credential.
func (in *input) secretFrom(at syntax.Place, form, name string) (Secret, bool) {
	c, ok := in.readSource(at, "secret", form, name, maxSecret)
	if ok && form == "file" && c.others&forAll != 0 {
		in.warnWorldReadable(at, c.path)
	}
	if !ok || in.o.NoSecrets {
		return text.NewSecret("", c.from), ok
	}
	value, ok := in.secretValue(at, c.from, string(c.text))
	return text.NewSecret(value, c.from), ok
}

// secretValue returns the secret in the text of a source, and says when it takes only a part of the text.
func (in *input) secretValue(at syntax.Place, from, s string) (string, bool) {
	value, left, problem := text.SecretValue(s)
	if problem != "" {
		in.Fail(at, "", "secret %s %s", from, problem)
		return "", false
	}
	if left != "" {
		in.Warn(at, "leave only the secret there; one that begins and ends with a quote itself needs a second pair", "secret %s is read without %s", from, left)
	}
	return value, true
}

// sourceText is what a file, variable or credential holds.
type sourceText struct {
	from   string      // file:PATH, env:NAME or credential:NAME
	path   string      // of a file or credential
	others fs.FileMode // see source.FS
	whole  []byte      // see secretText; empty when secrets are left unread
	text   []byte      // without space round it

	converted bool // the file is in UTF-16
}

// readSource reads a source of the form file, env or credential, at most limit bytes. It returns false when there is none or it
// was refused; what names it in messages.
func (in *input) readSource(at syntax.Place, what, form, name string, limit int) (sourceText, bool) {
	c := sourceText{from: form + ":" + name}
	switch form {
	case "file":
		c.path = at.Path(name)
		c.from = "file:" + c.path
		in.noteFile(c.path)
	case "credential":
		var ok bool
		if c.path, ok = in.o.credentialFile(name); !ok && !in.o.NoSecrets {
			in.Fail(at, "run `rota secret add "+name+"`, or use {file: PATH}", "credential %q: systemd passed no credentials to this process", name)
			return c, false
		}
	}
	if in.o.NoSecrets {
		return c, true
	}
	if form == "env" {
		v, ok := in.o.Env(name)
		c.whole = []byte(secretText(v))
		if c.text = bytes.TrimSpace(c.whole); len(c.text) == 0 {
			in.Fail(at, "", "environment variable %s is %s", name, map[bool]string{true: "empty", false: "not set"}[ok])
			return c, false
		}
		return c, true
	}
	raw, others, err := in.Open(in.o.secretFile(c.path), limit)
	if err != nil {
		in.Fail(at, in.o.credentialHint(c.path, "{credential: %s}", err), "%s %s: %v", what, c.path, err)
		return c, false
	}
	c.others = others
	in.checkUnitReads(at, c.path, others, form == "credential")
	c.whole = []byte(secretText(raw))
	c.converted = !strings.HasSuffix(raw, string(c.whole))
	if c.text = bytes.TrimSpace(c.whole); len(c.text) == 0 {
		in.Fail(at, "", "%s %s is empty", what, c.path)
		return c, false
	}
	return c, true
}

// ReadPlace reads a source of a secret now, as it was read with the configuration that names it: at most 1 MiB, as secretText returns
// it. Blanks and line ends at its end stay: a line that is sent needs them. No error repeats any of it; each names the source.
func ReadPlace(p rota.SecretSource, o Options) ([]byte, error) {
	form, name, _ := strings.Cut(string(p), ":")
	switch {
	case !slices.Contains([]string{"file", "env", "credential"}, form) || name == "":
		return nil, fmt.Errorf("%q is no reference to a secret: want file:PATH, env:NAME or credential:NAME", p)
	case form == "file" && !filepath.IsAbs(name):
		return nil, fmt.Errorf("%s is no absolute path", p)
	case form == "credential" && name != filepath.Base(name):
		return nil, fmt.Errorf("%s is no name of a credential", p)
	}
	in := newInput(o)
	c, ok := in.readSource(syntax.Place{}, form, form, name, maxPEM)
	if !ok {
		return nil, errors.New(in.Errors()[0].Message)
	}
	return c.whole, nil
}

// SecretIn returns the secret that a file or variable holds, as the configuration reads one (text.SecretValue).
func SecretIn(raw []byte) (string, error) {
	value, _, problem := text.SecretValue(secretText(string(raw)))
	if problem != "" {
		return "", errors.New(problem)
	}
	return value, nil
}

// secretText decodes the content of a secret's source. A binary secret may begin like UTF-16 by chance, and must stay
// whole. Its random bytes would decode to characters from all over Unicode, so only Latin-1 counts as a converted text.
// PEM counts too, because bundles of certificates have comments in many languages.
func secretText(raw string) string {
	decoded := textfile.Decode(raw)
	converted := !strings.HasSuffix(raw, decoded)
	isLatin1 := !strings.ContainsFunc(decoded, func(r rune) bool { return r > unicode.MaxLatin1 })
	if converted && !isLatin1 && !strings.Contains(decoded, "-----BEGIN ") {
		return raw
	}
	return decoded
}

// unitFolder has the secrets that config/rota.service passes to its user, who may not read root's files: the file NAME as the credential NAME.
// Both are the same secret, so a process reads the one that it can. Then one configuration works under the unit and in root's commands.
const unitFolder = "/etc/rota"

// secretFile returns where this process reads a file with a secret.
func (o *Options) secretFile(path string) string {
	dir, passed := o.Env("CREDENTIALS_DIRECTORY")
	if !passed || o.NoSecrets || filepath.Dir(path) != unitFolder {
		return path
	}
	if _, _, err := o.filesystem.Read(path, maxPEM); !errors.Is(err, fs.ErrPermission) {
		return path
	}
	credential := filepath.Join(dir, filepath.Base(path))
	if text, _, _ := o.filesystem.Read(credential, maxPEM); strings.TrimSpace(text) == "" { // the unit's default: there was no file at the start
		return path
	}
	return credential
}

// credentialFile returns where this process reads a credential, and false if it has no such place.
func (o *Options) credentialFile(name string) (string, bool) {
	if dir, passed := o.Env("CREDENTIALS_DIRECTORY"); passed {
		return filepath.Join(dir, name), true
	}
	path := filepath.Join(unitFolder, name)
	_, _, err := o.filesystem.Read(path, maxPEM)
	return path, err == nil || errors.Is(err, fs.ErrPermission)
}

// credentialHint says how to pass a file that the user of a unit may not read. form is how the configuration names a credential, with %s for its name.
func (o *Options) credentialHint(path, form string, err error) string {
	if _, passed := o.Env("CREDENTIALS_DIRECTORY"); !passed || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	name := filepath.Base(path)
	if filepath.Dir(path) == unitFolder {
		return fmt.Sprintf("run `rota secret add %s` if you have not yet; in any case, restart rota afterwards", name)
	}
	return fmt.Sprintf("add LoadCredential=%s:%s with `systemctl edit rota`, write %s, and restart rota", name, path, fmt.Sprintf(form, name))
}

// checkUnitReads refuses a secret that root has read, and with which the systemd unit would not start.
func (in *input) checkUnitReads(at syntax.Place, path string, others fs.FileMode, asCredential bool) {
	if in.o.UnitReads == nil || others&forAll != 0 && !asCredential || in.o.UnitReads(path, asCredential) {
		return
	}
	hint := fmt.Sprintf("run `rota secret add %s`", filepath.Base(path))
	if filepath.Dir(path) != unitFolder {
		hint = "move it to " + unitFolder + ", and " + hint
	}
	in.Fail(at, hint, "rota could not start: the systemd unit does not pass %s to its user", path)
}
