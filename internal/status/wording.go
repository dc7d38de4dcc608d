package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Label returns the word for people that says what the clients of the service get.
func (s *ServiceView) Label() string {
	if s.Status == selection.ServiceDisabled && !s.Served.Gets.IsOutage() {
		return string(s.Status)
	}
	if s.Served.Gets == problem.GetsStandby && !s.Served.Read {
		return problem.LabelFailingOver
	}
	if s.Served.Gets == problem.GetsStandby && s.Served.IsLastResort() {
		return problem.LabelLastResort
	}
	return cmp.Or(s.Served.Gets.Label(), string(s.Status)) // a newer node may have another value of Gets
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

const maxNamed = humanize.MaxInSentence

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

// EndCommand returns the command that ends an override.
func EndCommand(o *rota.Override) string {
	if o.Kind == rota.OverrideForFailover {
		return "rota failover " + text.ShellWord(cmp.Or(o.Match, o.Endpoint.Service.Short())) + " --back"
	}
	ready := "rota ready " + text.ShellWord(cmp.Or(o.Match, o.Endpoint.String()))
	if o.Kind == rota.OverrideForReboot { // --everyone would also end the overrides of people, and would not wait for the server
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

func shortName(n rota.Name) string {
	if n == "" {
		return ""
	}
	return n.Short()
}
