package notify

import (
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/mail"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const testPage = "https://ops.example.org/rota"

// withPage knows an incident for each service. Its id is the first label of the name.
var withPage = &View{ExternalURL: testPage + "/", IncidentOf: func(service string, _, _ time.Time) string {
	id, _, _ := strings.Cut(service, ".")
	return id
}}

// outageWith returns the message about the services s0, s1 and so on, which are down and have these runbooks.
func outageWith(t *testing.T, v *View, only map[string]bool, runbooks ...string) Message {
	var services []rota.Service
	for i, runbook := range runbooks {
		svc := statustest.Service(fmt.Sprintf("s%d.lb.example.org", i), "192.0.2.1")
		svc.Labels = map[string]string{"runbook": runbook}
		services = append(services, svc)
	}
	x := clusterWith(t, services...)
	x.FailAll(time.Minute, "192.0.2.1")
	found, now := defaultNotices(x), t0.Add(time.Hour)
	m := compose(now, Memory{}.Look(t0, found, timing).Next(now, found, timing), found, false)
	m.addPages(v)
	m.addRunbooks(only)
	return m
}

func TestEveryReceiverGetsTheLinks(t *testing.T) {
	const page, runbook = testPage + "/incidents/s0", "https://wiki.example.org/dns?page=1&v=2#failover"
	const asLines = "\nDetails: " + page + "\nRunbook: " + runbook
	m := outageWith(t, withPage, nil, runbook)

	if text := chatText(m, maxChat); !strings.HasSuffix(text, "```"+asLines) {
		t.Errorf("Slack gets %s", text)
	}
	var bot struct {
		Text     string
		Entities []struct{ Length int }
	}
	if _, body := requestOf(t, "telegram", m, &bot); string([]rune(bot.Text)[bot.Entities[0].Length:]) != asLines {
		t.Errorf("Telegram gets %s", body)
	}
	if r, body := requestOf(t, "ntfy", m, nil); r.URL.Query().Get("click") != page || !strings.HasSuffix(body, asLines) {
		t.Errorf("ntfy gets %s: %s", r.URL, body)
	}
	ops := &mail.Address{Address: "ops@example.org"}
	_, encoded, _ := strings.Cut(string(mailText(m, ops, []*mail.Address{ops})), "\r\n\r\n")
	decoded, _ := io.ReadAll(quotedprintable.NewReader(strings.NewReader(encoded)))
	if !strings.HasSuffix(strings.ReplaceAll(string(decoded), "\r", ""), asLines) {
		t.Errorf("the mail is %s", decoded)
	}
	for kind, want := range map[string]string{
		"teams": `"actions":[{"title":"Details","type":"Action.OpenUrl","url":"` + page +
			`"},{"title":"Runbook","type":"Action.OpenUrl","url":"` + runbook + `"}]`,
		"pagerduty":    `"links":[{"text":"Details","href":"` + page + `"},{"text":"Runbook","href":"` + runbook + `"}]`,
		"alertmanager": `"generatorURL":"` + page + `"`,
	} {
		if _, body := requestOf(t, kind, m, nil); !strings.Contains(body, want) {
			t.Errorf("%s gets %s", kind, body)
		}
	}
	statustest.Mentions(t, string(encode(m)), `"url":"`+page+`"`)
}

func TestLinksChangeNoIdentity(t *testing.T) {
	linked, plain := outageWith(t, withPage, nil, "", ""), outageWith(t, &View{}, nil, "", "")
	for i, a := range allAlerts(linked) {
		b := allAlerts(plain)[i]
		if fmt.Sprint(a.Labels, a.Fingerprint) != fmt.Sprint(b.Labels, b.Fingerprint) || b.GeneratorURL != "" {
			t.Errorf("with a link %+v, without %+v", a, b)
		}
		if want := fmt.Sprint(testPage, "/incidents/s", i); a.GeneratorURL != want {
			t.Errorf("%s links to %s, want %s", a.Labels["problem"], a.GeneratorURL, want)
		}
	}
	if text := chatText(plain, maxChat); !strings.HasSuffix(text, "```") {
		t.Errorf("without external_url: %s", text)
	}
}

func TestWhereAMessageLinks(t *testing.T) {
	const m = time.Minute
	unknown := &View{ExternalURL: testPage, IncidentOf: func(string, time.Time, time.Time) string { return "" }}
	for name, c := range map[string]struct {
		view *View
		play play
		want string
	}{
		"an end":          {withPage, play{problems: situation{{0, 2 * m, "down a"}}, until: 10 * m}, "/incidents/a"},
		"a missed outage": {withPage, play{problems: situation{{0, m, "down a"}}, deafUntil: 2 * m, until: 10 * m}, "/incidents/a"},
		"no service":      {withPage, play{problems: situation{{0, time.Hour, "failing bind"}}, until: 10 * m}, "/"},
		"no incident":     {unknown, play{problems: situation{{0, 2 * m, "down a"}}, until: 10 * m}, "/"},
	} {
		var message Message
		c.play.lastMessage = &message
		c.play.run()
		message.addPages(c.view)
		if alert := allAlerts(message)[0]; message.URL != testPage+c.want || alert.GeneratorURL != message.URL {
			t.Errorf("%s: %q links to %q, and its alert to %q", name, message.Title, message.URL, alert.GeneratorURL)
		}
	}
}

func TestRunbookStaysText(t *testing.T) {
	for runbook, wantLink := range map[string]string{
		"HTTP://[2001:db8::1]:8080":                 "HTTP://[2001:db8::1]:8080",
		"https://wiki/@team/DNS_(ä)":                "https://wiki/@team/DNS_(%C3%A4)",
		"https://wiki/@ops/dns#!/x":                 "https://wiki/@ops/dns#!/x",
		"https://wiki/@channel/@all-hands":          "https://wiki/%40channel/@all-hands",
		"https://wiki/<!channel>`*[a](b)|":          "https://wiki/%3C!channel%3E%60*%5Ba%5D(b)%7C",
		"call the DBA, @channel":                    "",
		"https://wiki/dns @channel":                 "",
		"https://wiki<!channel>/":                   "",
		"https://me:secret@wiki/":                   "",
		"https://wiki/100%":                         "",
		"javascript:alert(1)":                       "",
		"``` @channel":                              "",
		"https://wiki/" + strings.Repeat("x", 1000): "",
	} {
		parts := strings.Split(chatText(outageWith(t, &View{}, nil, runbook), maxDiscord), "```")
		if len(parts) != 3 {
			t.Fatalf("%s: %q", runbook, parts)
		}
		isText := strings.Contains(parts[1], "Runbook of s0.lb.example.org: ")
		if strings.TrimPrefix(parts[2], "\nRunbook: ") != wantLink || isText != (wantLink == "") {
			t.Errorf("%s: %q", runbook, parts)
		}
	}
}

func TestManyRunbooks(t *testing.T) {
	var runbooks []string
	for i := range 200 {
		runbooks = append(runbooks, fmt.Sprint("https://wiki/", strings.Repeat("x", 400), i/2))
	}
	m := outageWith(t, withPage, nil, runbooks...)
	text := chatText(m, maxDiscord)
	if len(text) > maxDiscord || len(m.links)-1+len(m.runbookTexts) != maxRunbooks || m.links[1] == m.links[2] {
		t.Errorf("%d bytes: %s", len(text), text)
	}
	m = outageWith(t, &View{}, map[string]bool{"s150.lb.example.org": true}, runbooks...)
	if !slices.Equal(m.links, []link{{"Runbook", runbooks[150]}}) {
		t.Errorf("a receiver with match gets %v", m.links)
	}
}
