package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/rota-dns/rota/internal/notify"
)

func TestReceivers(t *testing.T) {
	c := parse(t, `services: {}
notify:
  - {type: webhook, url: "https://hooks.example.org/T0/token"}
  - {type: email, server: smtp.example.org, from: a@example.org, to: b@example.org, on: [service_degraded, undecided], repeat: 0s}
  - {type: email, name: old, server: "smtp.example.org:465", from: a@example.org, to: b@example.org}
  - {type: email, name: here, server: localhost, from: a@example.org, to: b@example.org}
  - {type: command, command: [page]}
`)
	on := []string{"service_down", "service_panic", "too_many_up", "failover", "failback_waits", "failover_not_ready", "publish_failed", "change_held", "dns_differs", "undecided", "frozen", "vantage_silent", "node_trouble"}
	mail := func(name, server, tls string) Receiver {
		return Receiver{Name: name, Type: "email", On: on, Wait: 15 * time.Second, Repeat: 4 * time.Hour, Settings: &notify.Email{
			Server: server, TLS: tls, From: "a@example.org", To: []string{"b@example.org"},
		}}
	}
	first := mail("email", "smtp.example.org:587", "starttls")
	first.On, first.Repeat = []string{"service_degraded", "undecided"}, 0
	want := []Receiver{
		{Name: "webhook", Type: "webhook", On: on, Wait: 15 * time.Second, Repeat: 4 * time.Hour, Settings: &notify.Webhook{Format: "json"}},
		first, mail("old", "smtp.example.org:465", "tls"), mail("here", "localhost:587", "off"),
		{Name: "command", Type: "command", On: on, Wait: 15 * time.Second, Repeat: 4 * time.Hour, Settings: &notify.CommandSender{Argv: []string{"page"}}},
	}
	if d := cmp.Diff(want, c.Receivers, cmpopts.IgnoreTypes(Secret{})); d != "" {
		t.Error(d)
	}
	if got := c.Receivers[0].Settings.(*notify.Webhook).URL.Reveal(); got != "https://hooks.example.org/T0/token" {
		t.Errorf("the URL is %s", got)
	}
	if got := c.Receivers[1].Words(); !slices.Equal(got, []string{"service_degraded", "undecided"}) {
		t.Errorf("it is told %q", got)
	}
	if text := string(c.Effective()); strings.Contains(text, "token") || !strings.Contains(text, "url: https://hooks.example.org/***") {
		t.Errorf("the effective configuration shows the token:\n%s", text)
	}
}

func TestBadReceivers(t *testing.T) {
	for in, want := range map[string]string{
		`{type: pager}`:     `want webhook, slack, teams, telegram, ntfy, pagerduty, alertmanager, email or command`,
		`{type: pagerduty}`: `has no token`,
		`{type: telegram, token: {file: t}, chat: ops}`:                 `"ops" is no chat`,
		`{type: ntfy, url: "https://a/"}`:                               `has no topic`,
		`{type: teams, url: "https://a/", ca: t}`:                       `holds no certificate`,
		`{type: teams, url: "https://a/", header: {Host: b}}`:           `set by the key url`,
		`{type: teams, url: "https://a/", header: {A: b, a: c}}`:        `is there twice`,
		`{type: teams, url: "https://a/", header: {A: "secret\nB: c"}}`: `want one line`,
		`{type: email, server: a, from: a@b, to: c@d, ehlo: "a b"}`:     `ehlo`,
		`{type: webhook}`:                                                                           `notify (webhook) has no url`,
		`{type: webhook, url: "ftp://x/secret"}`:                                                    `want an absolute URL such as https://host/path`,
		`{type: webhook, url: {file: t}}`:                                                           `what file:/etc/rota/t holds is no URL`,
		`{type: webhook, url: "https://a/", on: service_up}`:                                        `"service_up": want all, service_down, `,
		`{type: webhook, url: "https://a/", match: "label:x"}`:                                      `want label:KEY=VALUE`,
		`{type: webhook, url: "https://a/", repeat: 1s}`:                                            `want 10m to 30d`,
		`{type: webhook, url: "https://a/"}, {type: webhook, url: "https://b/"}`:                    `two receivers are called "webhook": the first is at`,
		`{type: email, server: a, from: a@b, to: "c@d\nBcc: e@f"}`:                                  `want one line`,
		`{type: email, server: a, from: a@b, to: "c@d, e@f"}`:                                       `is no mail address`,
		`{type: email, server: a, from: a@b, to: c@d, user: u}`:                                     `has only one of user and password`,
		`{type: email, server: "a:25", tls: off, from: a@b, to: c@d, user: u, password: {file: t}}`: `would send its password unencrypted`,
		`{type: command, command: [./page]}`:                                                        `"./page" is a relative path`,
		`{type: command, command: []}`:                                                              `is empty: want at least 1`,
	} {
		_, err := Parse("/etc/rota/rota.yaml", []byte("services: {}\nnotify: ["+in+"]\n"), options(tree{"/etc/rota/t": "secret-0123456789"}))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v\nwant %s", in, err, want)
		}
	}
}

func TestSlackOnAll(t *testing.T) {
	c := parse(t, "services: {}\nnotify: [{type: slack, on: all, url: 'https://hooks.example.org/T0/token'}]")
	if r := c.Receivers[0]; r.Name != "slack" || r.Settings.(*notify.Slack).Format != "slack" || !slices.Contains(r.Words(), "service_degraded") || !slices.Contains(r.Words(), "node_trouble") {
		t.Errorf("got %+v", r)
	}
	if text := string(c.Effective()); strings.Contains(text, "token") || !strings.Contains(text, "type: slack") {
		t.Errorf("the effective configuration is\n%s", text)
	}
}

func TestReceiverDefaultsAndHeaders(t *testing.T) {
	c, err := Parse("/etc/rota/rota.yaml", []byte(`services: {}
notify:
  - {type: telegram, token: {file: t}, chat: -1001234567890, header: {x-team: ops, X-Other: {file: t}, Authorization: Basic s3cret}}
  - {type: email, server: a, from: a@b, to: c@d, ehlo: lb.example.org.}
`), options(tree{"/etc/rota/t": "s3cret-0123456789"}))
	if err != nil {
		t.Fatal(err)
	}
	r, mail := c.Receivers[0].Settings.(*notify.Telegram), c.Receivers[1].Settings.(*notify.Email)
	got := []string{r.URL.Reveal(), r.Chat, r.Header["x-team"], r.SecretHeader["X-Other"].Reveal(), r.SecretHeader["Authorization"].Reveal(), mail.Hello}
	if !slices.Equal(got, []string{"https://api.telegram.org", "-1001234567890", "ops", "s3cret-0123456789", "Basic s3cret", "lb.example.org"}) {
		t.Errorf("got %q", got)
	}
	if text := string(c.Effective()); strings.Contains(text, "s3cret") || !strings.Contains(text, "x-team: ops") {
		t.Errorf("the effective configuration is\n%s", text)
	}
}
