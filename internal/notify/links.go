package notify

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/text"
)

// This file lets a message say where to look: at rota's page, and in the runbooks of the services.

const runbookLabel = "runbook"

// These limits leave room for the problems in the smallest chat message.
const (
	maxRunbooks    = 3
	maxRunbookText = 300  // bytes of a runbook that is no link
	maxLinkLines   = 1000 // bytes of all links of a message
)

// link has the JSON of PagerDuty's links.
type link struct {
	Text string `json:"text"`
	Href string `json:"href"`
}

func pageLink(href string) link { return link{"Details", href} }

// linkLines writes each link on a line, after a line break.
func linkLines(links []link) string {
	var b strings.Builder
	for _, l := range links {
		b.WriteString("\n" + l.Text + ": " + l.Href)
	}
	return b.String()
}

// occasion is a problem of a service in a period. It is zero for other problems.
type occasion struct {
	service     string
	from, until time.Time
}

func occasionOf(kind problem.Kind, name string, from, until time.Time) occasion {
	if !isOfService(kind) {
		return occasion{}
	}
	return occasion{name, from, until}
}

func (p *Past) occasion() occasion { return occasionOf(p.Kind, p.Name, p.Since, p.Until) }

func (p *Listed) occasion(now time.Time) occasion {
	if names := p.Named(); len(names) > 0 {
		return occasionOf(p.Kind, names[0], now, now)
	}
	return occasion{}
}

// pageOf returns the URL of the occasion's incident, or else of the overview. It is empty without an ExternalURL.
func (v *View) pageOf(o occasion) string {
	if v.ExternalURL == "" {
		return ""
	}
	path := "/"
	if o.service != "" {
		if id := v.IncidentOf(o.service, o.from, o.until); id != "" {
			path = "/incidents/" + id
		}
	}
	page, _ := url.JoinPath(v.ExternalURL, path) // the configuration has checked the URL
	return page
}

// addPages links the message to the incident in its title, and each alert to its own incident.
func (m *Message) addPages(v *View) {
	m.URL = v.pageOf(m.inTitle)
	if m.URL == "" {
		return
	}
	m.addLink(pageLink(m.URL))
	for i, o := range m.Open {
		m.Open[i].page = v.pageOf(occasionOf(o.Kind, o.Name, m.At, m.At))
	}
	for _, list := range [][]Past{m.Over, m.Missed} {
		for i := range list {
			list[i].page = v.pageOf(list[i].occasion())
		}
	}
}

// addLink reports whether there was room for the link.
func (m *Message) addLink(l link) bool {
	links := append(slices.Clip(m.links), l)
	if len(linkLines(links)) > maxLinkLines {
		return false
	}
	m.links = links
	return true
}

// addRunbooks adds the first runbooks of the listed problems. only is as Receiver.services returns it.
func (m *Message) addRunbooks(only map[string]bool) {
	var known []string
	for _, p := range m.Problems {
		for _, service := range p.Named() {
			if len(known) == maxRunbooks {
				return
			}
			runbook := strings.TrimSpace(p.finding.Labels(service)[runbookLabel])
			isWanted := only == nil || only[service]
			if runbook != "" && isWanted && !slices.Contains(known, runbook) {
				known = append(known, runbook)
				m.addRunbook(service, runbook)
			}
		}
	}
}

func (m *Message) addRunbook(service, runbook string) {
	if l, isURL := runbookLink(runbook); isURL && m.addLink(l) {
		return
	}
	m.runbookTexts = append(m.runbookTexts, "Runbook of "+service+": "+cutAtSpace(text.Clean(runbook), maxRunbookText))
	m.Text = m.write(maxWritten, maxNames)
}

var (
	webURL      = regexp.MustCompile(`^((?i:https?)://[\w.:\[\]-]+)([/?#]\S*)?$`)
	mayBeMarkup = regexp.MustCompile(`[^\w.~:/?#&=%+,;@!$'()*-]+`)
	callsPeople = regexp.MustCompile(`(?i)@((?:channel|here|all|everyone)(?:$|[^\w-]))`)
)

// runbookLink returns the link for a runbook that is an http or https URL. A chat shows it outside the code block, so
// the characters that RFC 3986 does not allow in a path are percent-encoded, as a browser would do. The others stay,
// because a server may distinguish them from their encoded form. The exception is an @ that would call a whole channel.
func runbookLink(runbook string) (_ link, isURL bool) {
	parts := webURL.FindStringSubmatch(runbook)
	if parts == nil {
		return link{}, false
	}
	href := parts[1] + callsPeople.ReplaceAllString(mayBeMarkup.ReplaceAllStringFunc(parts[2], percentEncoded), "%40$1")
	_, err := url.Parse(href)
	return link{"Runbook", href}, err == nil
}

// percentEncoded also encodes the characters that net/url leaves as they are, such as [ and ].
func percentEncoded(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		fmt.Fprintf(&b, "%%%02X", c)
	}
	return b.String()
}
