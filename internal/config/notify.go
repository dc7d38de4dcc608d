package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Receiver is notified of problems.
type Receiver struct {
	Name   string // default: the type
	Type   string // as in settings.ReceiverKind
	On     []string
	Match  []string // patterns as of `rota drain`; nil: all
	Wait   time.Duration
	Repeat time.Duration // 0: never

	Settings settings.Receiver // the keys of its type
}

// notifyOn has the words of notify.on. The table of kinds in internal/status says which problems they select.
var notifyOn = []struct {
	word      string
	byDefault bool
}{
	{"service_down", true},
	{"service_panic", true},
	{"service_degraded", false},
	{"too_many_up", true},
	{"failover", true},
	{"failback_waits", true},
	{"failover_not_ready", true},
	{"publish_failed", true},
	{"change_held", true},
	{"dns_differs", true},
	{"undecided", true},
	{"frozen", true},
	{"vantage_silent", true},
	{"node_trouble", true},
}

// Words returns the words of notify.on that apply to the receiver, also those that "all" stands for.
func (r *Receiver) Words() []string {
	var out []string
	for _, o := range notifyOn {
		if slices.Contains(r.On, o.word) || slices.Contains(r.On, onAll) {
			out = append(out, o.word)
		}
	}
	return out
}

// onAll is the word of notify.on for all others.
const onAll = "all"

func onWords() []string {
	out := []string{onAll}
	for _, o := range notifyOn {
		out = append(out, o.word)
	}
	return out
}

// MaxReceivers limits their number.
const MaxReceivers = 50

// Defaults of receivers.
const (
	defaultNotifyWait   = 15 * time.Second
	defaultNotifyRepeat = 4 * time.Hour
)

// commonReceiverKeys are the keys that every receiver has.
var commonReceiverKeys = []field{
	{
		key: "name", doc: "For commands, logs and metrics. Default: the type.", shape: scalar{want: "a name", json: "string", parse: checkName},
		bind: to(func(r *Receiver) any { return &r.Name }),
	},
	{
		key: "on", doc: "Kinds of problems to notify of, or all. Default: all except service_degraded.", shape: list{of: word(onWords()...), single: true, least: 1},
		bind: toTexts(func(r *Receiver) *[]string { return &r.On }),
	},
	{
		key: "match", doc: "Only problems of these services: names with wildcards, site:NAME, label:KEY=VALUE.",
		shape: list{of: scalar{want: "a pattern", json: "string", parse: pattern}, single: true, least: 1, most: 100}, bind: toTexts(func(r *Receiver) *[]string { return &r.Match }),
	},
	{
		key: "wait", doc: "How long to wait for further problems, so that one message has all. Default: 15s.", shape: duration(time.Second, time.Hour),
		bind: to(func(r *Receiver) any { return &r.Wait }),
	},
	{
		key: "repeat", doc: "Time after which a notification is repeated while the problem lasts. Default: 4h; 0s: never.", shape: orZero(duration(10*time.Minute, 30*day)), zero: true,
		bind: to(func(r *Receiver) any { return &r.Repeat }),
	},
}

// pattern judges the form of a pattern of services.
func pattern(s string) error {
	if err := filledLine(s); err != nil {
		return err
	}
	return state.CheckPattern(s)
}

// receiverShape is what an element of notify may be.
func receiverShape(kinds []settings.ReceiverKind) variants {
	v := variants{name: "notify", tag: "type", kind: "receiver", common: commonReceiverKeys}
	for _, k := range kinds {
		v.of = append(v.of, variant{word: k.Type, fields: keysOfReceiver(&Receiver{Settings: k.New()}).fields()})
	}
	return v
}

func readReceivers(in *input, list *syntax.Node, c *Config) (receivers []Receiver) {
	seen := map[string]syntax.Place{}
	for _, n := range elements(list) {
		kind := textOr(n.Get("type"), "")
		i := slices.IndexFunc(in.o.Receivers, func(k settings.ReceiverKind) bool { return k.Type == kind })
		if i < 0 { // refused before
			continue
		}
		r := Receiver{Name: kind, Type: kind, Wait: defaultNotifyWait, Repeat: defaultNotifyRepeat}
		r.Settings = in.o.Receivers[i].New()
		for _, o := range notifyOn {
			if o.byDefault {
				r.On = append(r.On, o.word)
			}
		}
		in.readMap(commonReceiverKeys, n, &r)
		warnOfUnmatched(in.Report, c, n.Get("match").PlaceOr(n.At), r.Match)
		keysOfReceiver(&r).read(&settingsReader{in: in, n: n, at: n.At, what: "notify"})
		if at, twice := seen[r.Name]; twice {
			in.Fail(n.Get("name").PlaceOr(n.At), "give each one a name: {name: NAME, …}", "notify: two receivers are called %q: the first is at %s", r.Name, at.SeenFrom(n.At))
		}
		seen[r.Name] = n.At
		receivers = append(receivers, r)
	}
	return receivers
}

// warnOfUnmatched warns of patterns that name no service, because the receiver would miss the problems of the one that was meant.
func warnOfUnmatched(r *syntax.Report, c *Config, at syntax.Place, patterns []string) {
	if len(patterns) == 0 || c.FindsServices() {
		return
	}
	left := map[string]func(*rota.Service, *rota.Endpoint) bool{}
	for _, p := range patterns {
		left[p] = state.WindowMatcher((&rota.Window{Match: []string{p}}))
	}
	for v := range c.Services.Like(nil) {
		endpoints := slices.Concat(v.Endpoints, v.ByName, []rota.Endpoint{{}}) // a service without endpoints has a name and labels too
		for p, matches := range left {
			for i := range endpoints {
				if matches(v, &endpoints[i]) {
					delete(left, p)
				}
			}
		}
		if len(left) == 0 {
			return
		}
	}
	for _, p := range patterns {
		if left[p] != nil {
			r.Warn(at, "write the full name of a service, or use *", "notify: %q matches no service", p)
		}
	}
}

func receiverNode(r *Receiver) *mapping {
	return keysOfReceiver(r).show(mapOf("type", r.Type).write(commonReceiverKeys, r))
}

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
			m.set("url", hiddenURLNode(*to))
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

// hiddenURLNode writes a URL without what may be a token. A comparison still notices another token.
func hiddenURLNode(u Secret) *yaml.Node { return markSecret(valueNode(shownURL(u.Reveal())), u) }

// errHiddenURL is errHidden for a key that accepts no reference such as {file: PATH}.
var errHiddenURL = errors.New("has " + hidden + ", which is written where a secret was hidden: " +
	"write the real URL, or a variable such as ${WEBHOOK_URL}")

// webhookURL is the URL of a publisher that may have a token in its path.
func webhookURL() scalar {
	u := webURL
	u.secret = true
	u.parse = func(s string) error {
		if strings.Contains(s, hidden) {
			return errHiddenURL
		}
		return webhookTarget(s)
	}
	return u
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
	}, showingCommand(key, to))
}
