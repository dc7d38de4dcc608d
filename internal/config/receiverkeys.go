package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"strings"
	"unicode"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// receiverKeys collects the keys of one type of receivers, as settings.ReceiverKeys.
type receiverKeys struct {
	declaredKeys
	receiver *Receiver
}

// keysOfReceiver returns the keys of a receiver besides commonReceiverKeys.
func keysOfReceiver(r *Receiver) *receiverKeys {
	k := &receiverKeys{receiver: r}
	r.Settings.Keys(k)
	return k
}

// Name returns the name of the receiver.
func (k *receiverKeys) Name() string { return k.receiver.Name }

// URL has the key url.
func (k *receiverKeys) URL(to *Secret, doc string) {
	f := field{key: "url", doc: doc, must: to.IsZero(), shape: either{secretObject(), scalar{
		want: "a URL, {file: PATH}, {env: NAME} or {credential: NAME}", json: "string", secret: true, parse: webhookTarget,
	}}}
	if !f.must {
		f.doc += " Default: " + to.Reveal() + "."
	}
	k.add(f, func(n *syntax.Node) {
		if n != nil {
			*to = readWebhookURL(k.r.in, n)
		}
	}, func(m *mapping) {
		if to.Source() != "" {
			m.set("url", *to)
		} else {
			m.set("url", shownURL(to.Reveal()))
		}
	})
}

// webhookTarget judges a URL without repeating it, since it may have a token.
func webhookTarget(s string) error {
	if strings.Contains(s, hidden) {
		return errHidden
	}
	if s == "" || parseURL(s) != nil {
		return errors.New("want an absolute URL such as https://host/path, without user and password")
	}
	return nil
}

// readWebhookURL reads a URL that may have a token in its path, and so may be a secret.
func readWebhookURL(in *input, n *syntax.Node) Secret {
	if n.Kind == syntax.Scalar && n.WholeVariable == "" {
		return text.NewSecret(n.Text, "")
	}
	s, ok := in.secret(n)
	if ok && s.Reveal() != "" {
		if err := webhookTarget(s.Reveal()); err != nil {
			in.Fail(n.At, "", "url: what %s holds is no URL: %v", s.Source(), err)
		}
	}
	return s
}

// shownURL returns a URL without what may be a token.
func shownURL(s string) string {
	u, err := url.Parse(s)
	if err != nil {
		return hidden
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return u.Scheme + "://" + u.Host + "/" + hidden
	}
	return s
}

// AuthToken has the key token.
func (k *receiverKeys) AuthToken(to *Secret, need settings.Need, doc string) { k.token(to, need, doc) }

// Header has the key header.
func (k *receiverKeys) Header(texts *map[string]string, secrets *map[string]Secret) {
	f := field{key: "header", doc: "Header fields to send: texts or secrets.", shape: dict{
		what: "header", keys: anyKey, key: receiverHeader, of: placed(scalar{want: "a text", secret: true, parse: lines(4096)}),
	}}
	k.add(f, func(n *syntax.Node) {
		if n != nil {
			*texts, *secrets = k.readHeader(n)
		}
	}, func(m *mapping) {
		header := mapOf()
		for _, name := range sortedKeys(*texts) {
			header.set(name, (*texts)[name])
		}
		for _, name := range sortedKeys(*secrets) {
			header.set(name, (*secrets)[name])
		}
		m.withAny("header", header)
	})
}

func receiverHeader(name string) error {
	if strings.EqualFold(name, "host") {
		return errors.New("the Host header is set by the key url")
	}
	return sentHeader(name)
}

// readHeader takes a value for a secret if it is not written in the file, or if its name says so.
func (k *receiverKeys) readHeader(n *syntax.Node) (texts map[string]string, secrets map[string]Secret) {
	texts, secrets = map[string]string{}, map[string]Secret{}
	seen := map[string]bool{}
	for _, e := range anyKey.entries(n) {
		if seen[strings.ToLower(e.Key)] {
			k.r.fail(e.At, "", "header %s is there twice", e.Key)
		}
		seen[strings.ToLower(e.Key)] = true
		switch v := e.Value; {
		case v.HasVariable && v.Kind == syntax.Scalar && v.WholeVariable == "":
			secrets[e.Key] = text.NewSecret(v.Text, "")
		case v.HasVariable || v.Kind != syntax.Scalar || text.SecretName(e.Key):
			secrets[e.Key], _ = k.r.in.secret(v)
		default:
			texts[e.Key] = v.Text
		}
		if strings.ContainsFunc(secrets[e.Key].Reveal(), unicode.IsControl) {
			k.r.fail(e.At, "the value alone, in one line", "header %s has several lines", e.Key)
		}
	}
	return texts, secrets
}

// CA has the key ca.
func (k *receiverKeys) CA(to *string) {
	f := field{key: "ca", doc: "PEM file of the authorities that are trusted instead of the system's.", shape: pathname}
	k.add(f, func(n *syntax.Node) {
		*to = k.r.path("ca")
		if !k.r.in.o.NoSecrets {
			checkAuthority(k.r.in, n)
		}
	}, showing("ca", to))
}

// ID is an identifier, which is written as a number or as a text.
func (k *receiverKeys) ID(to *string, key string, p settings.Pattern, doc string) {
	k.text(to, field{key: key, doc: doc, must: true, shape: scalar{want: p.Want, parse: func(s string) error {
		return cmp.Or(matchPattern(p, s), filledLine(s))
	}}})
}

// Server is HOST or HOST:PORT.
func (k *receiverKeys) Server(to *string, key, port, doc string) {
	parse := func(s string) (string, error) { return parseServer(s, port) }
	f := field{
		key: key, doc: doc + " Default port: " + port + ".", must: true,
		shape: scalar{want: "HOST:PORT", json: "string", parse: parsed(parse)},
	}
	k.add(f, func(n *syntax.Node) { *to = parsedOr(n, parse, *to) }, showing(key, to))
}

// HostName is the name of a machine.
func (k *receiverKeys) HostName(to *string, key, doc string) {
	f := field{key: key, doc: doc, shape: scalar{want: "a host name", json: "string", parse: parsed(parseHost)}}
	k.add(f, func(n *syntax.Node) {
		if n != nil {
			*to = nameOr(n, "").Short()
		}
	}, showing(key, to))
}

// Mailbox is a mail address.
func (k *receiverKeys) Mailbox(to *string, key, doc string) {
	k.text(to, field{key: key, doc: doc, shape: mailbox, must: true})
}

// Mailboxes are mail addresses.
func (k *receiverKeys) Mailboxes(to *[]string, key, doc string) {
	f := field{key: key, doc: doc, shape: list{of: mailbox, single: true, least: 1, most: 50}, must: true}
	k.add(f, func(n *syntax.Node) { *to = textsOf(n) }, showing(key, to))
}

var mailbox = scalar{want: "a mail address", json: "string", parse: func(s string) error {
	if err := filledLine(s); err != nil {
		return err
	}
	a, err := mail.ParseAddress(s)
	if err != nil || !strings.Contains(a.Address, "@") || strings.ContainsAny(a.Address, " <>\"") {
		return fmt.Errorf("%q is no mail address: want one such as ops@example.org", short(s))
	}
	return nil
}}

// Command is a program and its arguments. A program that this machine lacks gets a warning, because nothing runs it
// before the first problem.
func (k *receiverKeys) Command(to *[]string, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: commandLine(), must: bool(need)}, func(n *syntax.Node) {
		if *to = textsOf(n); len(*to) == 0 {
			return
		}
		if err := program((*to)[0]); err != nil {
			k.r.fail(n.At, "", "%s: %v", key, err)
		} else if find := k.r.in.o.Program; find != nil {
			if err := find((*to)[0]); err != nil {
				k.r.warn(n.At, "", "%s: %v", key, err)
			}
		}
	}, showing(key, to))
}
