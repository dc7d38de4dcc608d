package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Each state has one word for people: on the page, on a terminal, and in the titles of messages. Scripts keep the
// released words, which are ServiceView.Status and Problem.Word.

var getsWords = map[Gets]string{
	GetsPlanned:  "up",
	GetsUnknown:  "unknown",
	GetsFewer:    "degraded",
	GetsStandby:  "failed over",
	GetsSomeDead: "outage",
	GetsNothing:  "down",
}

// failingOver replaces "failed over" until this node has read the standby in the DNS, because the write may still fail.
const failingOver = "failing over"

// lastResort replaces "failed over" if clients get a drained endpoint, because nobody may stop that server.
const lastResort = "last resort"

// Label returns the word for people that says what the clients of the service get.
func (s *ServiceView) Label() string {
	if s.Status == "disabled" && !s.Served.Gets.IsOutage() {
		return s.Status
	}
	if s.Served.Gets == GetsStandby && !s.Served.Read {
		return failingOver
	}
	if s.Served.Gets == GetsStandby && s.Served.IsLastResort() {
		return lastResort
	}
	return cmp.Or(getsWords[s.Served.Gets], s.Status) // an older node sends only the status
}

// Label returns the word for people. A problem that decides what clients get has the word of its services.
func (p *Problem) Label() string {
	isAboutEndpoints := KindOf(p.Kind).Rank > 0
	switch {
	case p.ZonesFail():
		return getsWords[GetsNothing]
	case p.StandbyUnread && (isAboutEndpoints || p.OnStandby):
		return failingOver
	case p.Gets == GetsPlanned && p.Kind == problemDegraded: // a standby, for example
		return "host down"
	case p.Gets == GetsPlanned && p.Kind == problemPanic: // all endpoints are drained, and still work
		return lastResort
	case p.Gets == GetsStandby && p.LastResort:
		return lastResort
	case isAboutEndpoints && p.Gets != GetsPlanned && getsWords[p.Gets] != "":
		return getsWords[p.Gets]
	case p.OnStandby:
		return getsWords[GetsStandby]
	case p.Kind == problemDead:
		return getsWords[GetsSomeDead]
	case p.Kind == problemWarmup:
		return getsWords[GetsUnknown]
	}
	return p.Word()
}

// CountLabels counts services by their words for people, such as "4 up, 2 failed over".
func CountLabels(all []ServiceView) string {
	count := map[string]int{}
	var labels []string
	bestFirst := func(a, b ServiceView) int { return b.Served.Gets.Compare(a.Served.Gets) }
	for _, s := range slices.SortedStableFunc(slices.Values(all), bestFirst) {
		labels = append(labels, s.Label())
		count[s.Label()] += 1 + s.Similar
	}
	labels = humanize.Distinct(labels)
	for i, label := range labels {
		labels[i] = fmt.Sprintf("%d %s", count[label], label)
	}
	return strings.Join(labels, ", ")
}

// serverText calls a server by its name and its address, such as "web1.example.net at 192.0.2.1". Commands and keys
// need the address alone.
func serverText(e *rota.Endpoint) string {
	address := e.AddressText()
	if name := serverName(e); name != "" && name != address {
		return name + " at " + address
	}
	return address
}

// serverTexts names each address once, although services may know it by different names.
func serverTexts(endpoints []*rota.Endpoint) (out []string) {
	named := map[netip.Addr]bool{}
	for _, e := range endpoints {
		if !named[e.Address] {
			named[e.Address], out = true, append(out, serverText(e))
		}
	}
	return out
}

// serverLabels name a registered host, a pod, and a node of Kubernetes. A pod also has the label of its node.
var serverLabels = []string{"host", "pod", rota.NodeLabel}

// plainName keeps other texts of users out of the titles of messages, where a chat would read them as markup.
var plainName = regexp.MustCompile(`^[\w.-]{1,253}$`)

func serverName(e *rota.Endpoint) string {
	if e.Name != "" {
		return e.Name.Short()
	}
	for _, label := range serverLabels {
		if name := e.Labels[label]; plainName.MatchString(name) {
			return name
		}
	}
	return ""
}

// maxNamed is the number of endpoints, vantages or names that a text lists.
const maxNamed = 3

// maxReasons is the number of reasons for which endpoints of one service are down that a text tells.
const maxReasons = 2

// sentence ends a text with a full stop, and begins it with a capital letter, unless the first word is a name or a command.
func sentence(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if word == "rota" || strings.ContainsFunc(strings.TrimRight(word, ",:"), func(r rune) bool { return r < 'A' || 'Z' < r && r < 'a' || 'z' < r }) {
		return text + "."
	}
	return strings.ToUpper(text[:min(1, len(text))]) + text[min(1, len(text)):] + "."
}

func joinSentences(a, b string) string { return strings.TrimSpace(a + " " + strings.TrimSpace(b)) }

func verb(plural string, many bool) string {
	if many {
		return plural
	}
	return plural + "s"
}

// areCount returns such as "1 address is" or "3 addresses are".
func areCount(n int) string {
	if n == 1 {
		return "1 address is"
	}
	return fmt.Sprintf("%d addresses are", n)
}

func inQuotes(text string) string {
	if text == "" {
		return ""
	}
	return " (“" + text + "”)"
}

// RebootAuthor is the author of the drains for a reboot, whoever orders them. A token's name would not do: a deploy
// script may use the same token, and each would then replace and end the drain of the other.
const RebootAuthor = "rota reboot"

// EndCommand returns the command that ends an override.
func EndCommand(o *rota.Override) string {
	if o.Author == rota.FailoverAuthor {
		return "rota failover " + text.ShellWord(cmp.Or(o.Match, o.Endpoint.Service.Short())) + " --back"
	}
	ready := "rota ready " + text.ShellWord(cmp.Or(o.Match, o.Endpoint.String()))
	if o.Author == RebootAuthor { // --everyone would also end the overrides of people, and would not wait for the server
		return ready + " --reboot"
	}
	return ready
}

// NextText names a command, and says whether it ends a problem.
func NextText(command string, ends bool) string {
	if ends {
		return "to end it: `" + command + "`"
	}
	return "next: `" + command + "`"
}

// ShortNames returns names without their trailing dots.
func ShortNames(names []rota.Name) []string {
	var out []string
	for _, n := range names {
		out = append(out, n.Short())
	}
	return out
}

func shortName(n rota.Name) string {
	if n == "" {
		return ""
	}
	return n.Short()
}

func stringsOf[T fmt.Stringer](in []T) []string {
	out := make([]string, len(in))
	for i, x := range in {
		out[i] = x.String()
	}
	return out
}
