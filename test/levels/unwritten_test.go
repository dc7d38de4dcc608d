package levels_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/nagios"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/witness"
)

// claimsStandby finds a sentence that says that clients get the standby, which is the endpoint b.
var claimsStandby = regexp.MustCompile(`(?im)clients (still |may )?get [^;\n]*(` + regexp.QuoteMeta(b) + `|the standby)|failed over`)

// The main server has failed, and rota has chosen the standby. No output on any node says that clients get the standby
// unless the DNS is known to have it.
func TestNoOutputClaimsAnUnwrittenAddress(t *testing.T) {
	zone := func(state, err string, has ...string) func(*cluster) {
		z := status.PublishedZone{Zone: "example.org.", State: status.ZoneState(state), Error: err, Drift: 1}
		if has != nil {
			z.Read, z.Records = statustest.Start, []rota.RRset{statustest.Addresses(name, has...)}
		}
		return func(x *cluster) { x.Publisher("bind", z) }
	}
	missing := func(x *cluster) {
		x.Publisher("bind", status.MissingPublisher("bind", "ams", x.State(), x.Records(0, 0)).Zones...)
	}
	for what, c := range map[string]struct {
		do    func(*cluster)
		level problem.Level
		says  string
	}{
		"the key is refused":           {zone("failing", "NOTAUTH", a), outage, "NOTAUTH"},
		"the DNS was never reached":    {zone("failing", "no answer"), outage, "may get " + a},
		"the leader lacks a publisher": {missing, outage, "copy the file that tom has reloaded to ams"},
		"a dry run":                    {zone("dry-run", "", a), outage, "dry_run"},
		"the zone is released":         {zone("released", "", a), outage, "assumes that the old records are still there"},
		"the zone is not read yet":     {zone("unread", ""), warning, "rota wants " + b + " in the DNS"},
		"no leader":                    {all(zone("standby", ""), stale("")), warning, "rota wants " + b + " in the DNS"},
	} {
		for _, node := range []string{"this node", "a follower"} {
			t.Run(what+" on "+node, func(t *testing.T) {
				x := failedOver(t)
				c.do(x)
				if node == "a follower" {
					followOwnReport(x)
				}
				said := allOutputs(t, x)
				if claim := claimsStandby.FindString(said); claim != "" {
					t.Errorf("%q in:\n%s", claim, said)
				}
				statustest.Mentions(t, said, c.says)
				v := x.Sources.View()
				equal(t, "the level of the service", v.Service(v.State.Service(name+".")).Level, c.level)
			})
		}
	}
	t.Run("the DNS has the standby", func(t *testing.T) {
		x := failedOver(t)
		zone("in-step", "", b)(x)
		statustest.Mentions(t, allOutputs(t, x), "lients get "+b, "!rota wants")
	})
}

func TestAnswerOfADeadDNSIsOnlyWanted(t *testing.T) {
	for state, isKnown := range map[string]bool{"in-step": true, "silent": false} {
		x := failedOver(t)
		x.InStep("bind")
		zone := witness.ProofZone{Publisher: "bind", Zone: "example.org", Servers: []witness.ProofServer{{State: witness.ServerState(state)}}}
		x.Sources.Proof = func() status.Proof { return status.Proof{Zones: []witness.ProofZone{zone}} }
		views := viewsOfName(t, x)
		for _, where := range []string{"status in a pipe", "status NAME in a pipe", "status NAME on a terminal", "explain"} {
			if strings.Contains(views[where], "rota wants "+b+" in the DNS") == isKnown {
				t.Errorf("the name server is %s, and %s says:\n%s", state, where, views[where])
			}
		}
		equal(t, "the table marks the answer", strings.Contains(views["status in a pipe"], b+" (wanted)"), !isKnown)
	}
}

// After a handover the records belong to the successor, so neither an import nor a deletion ends the problem.
func TestAdviceForAReleasedZoneSparesTheSuccessor(t *testing.T) {
	x := failedOver(t)
	x.Publisher("bind", status.PublishedZone{
		Zone: "example.org.", State: "released", Drift: 1,
		Read: statustest.Start, Records: []rota.RRset{statustest.Addresses(name, a)},
	})
	statustest.Mentions(t, allOutputs(t, x), "only if no other installation", "--keep", "!o end it")
}

// The advice names the node whose file has the publisher.
func TestMissingPublisherNamesTheFile(t *testing.T) {
	x := failedOver(t)
	equal(t, "the publishers that services name", fmt.Sprint(status.NamedPublishers(x.State().ServiceList())), "[bind]")
	x.Must(t, state.Event{At: x.State().At(), Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "tom"}}})
	x.Publisher("bind", status.MissingPublisher("bind", "ams", x.State(), x.Records(0, 0)).Zones...)
	statustest.Mentions(t, x.List(), "failing bind: ", "copy the file of tom to ams", "!not been read")
	followOwnReport(x)
	x.Sources.Node = "nyc"
	statustest.Mentions(t, x.List(), "failing bind: ", "copy the file of tom to ams", "The file of nyc has the publisher.")
}

// failedOver returns a cluster with one service in the publisher bind, whose main server a has failed.
func failedOver(t *testing.T) *cluster {
	x := statustest.Newest(t)
	x.Edit(0, func(s *rota.Service, spec *rota.Spec) {
		s.Publish, s.Endpoints = []string{"bind"}, s.Endpoints[:2]
		s.Endpoints[0].Priority, s.Endpoints[1].Priority = 1, 2
		spec.Services = spec.Services[:1]
	})
	fail(a)(x)
	return x
}

// followOwnReport turns the node into a follower of a leader that knows what the node knew.
func followOwnReport(x *cluster) {
	var said []rota.Trouble
	for _, t := range x.Sources.View().LeaderTroubles() {
		said = append(said, ofLeader(t))
	}
	follow(said...)(x)
	x.Sources.Publishers = nil
	x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "standby"})
}

// allOutputs returns what the commands, Nagios, the pages, the incidents and the texts for notifications say.
func allOutputs(t *testing.T, x *cluster) string {
	views := viewsOfName(t, x)
	var journal incident.Journal
	journal.Observe(x.Sources.OwnView())
	for _, each := range journal.List(incident.Query{}, x.Sources.Now()) {
		views["incidents"] += each.Text()
	}
	return strings.Join(slices.Sorted(maps.Values(views)), "\n")
}

func TestEveryViewWarnsOfTheLastResort(t *testing.T) {
	x := failedOver(t)
	for where, text := range viewsOfName(t, x) {
		if strings.Contains(text, "do not stop") {
			t.Errorf("%s warns after an ordinary failover:\n%s", where, text)
		}
	}
	x.Override(10*time.Minute, "mira", "kernel", rota.ActionDrain, name, b)
	x.InStep("bind")
	for where, text := range viewsOfName(t, x) {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), "do not stop it") {
			t.Errorf("%s does not warn:\n%s", where, text)
		}
	}
}

// viewsOfName returns what each command, Nagios and each page say about the present state of the service.
func viewsOfName(t *testing.T, x *cluster) map[string]string {
	node := serve(t, x)
	cl, err := client.New(client.Options{Addr: node, Getenv: func(string) string { return "" }, Now: time.Now, Warn: func(string) {}})
	if err != nil {
		t.Fatal(err)
	}
	overview, err := view.ReadOverview(t.Context(), cl, true)
	if err != nil {
		t.Fatal(err)
	}
	one, err := view.ReadSelection(t.Context(), cl, name)
	if err != nil {
		t.Fatal(err)
	}
	glance, err := view.ReadGlance(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	views := map[string]string{"the problems": x.List()}
	var out strings.Builder
	keep := func(where string) {
		views[where] = out.String()
		out.Reset()
	}
	overview.Write(&out, view.Hints{}, statustest.Start)
	keep("status in a pipe")
	glance.Write(&out, view.Hints{}, statustest.Start)
	keep("status on a terminal")
	one.Write(&out, name, view.Hints{}, statustest.Start)
	keep("status NAME in a pipe")
	one.Screen = &view.Screen{}
	one.Write(&out, name, view.Hints{}, statustest.Start)
	keep("status NAME on a terminal")
	headline := view.ReadHeadline(t.Context(), cl, name, "rota explain")
	headline.Write(&out, view.Hints{})
	keep("explain")
	_, views["Nagios"], _ = nagios.All(overview.Services.Items, overview.Problems.Items)
	for _, path := range []string{"/", "/services/" + name} {
		page := endOfBlock.ReplaceAllString(string(get(t, node+path)), "\n")
		views["the page "+path] = htmlTag.ReplaceAllString(page, "")
	}
	return views
}

var (
	endOfBlock = regexp.MustCompile(`</(p|div|li|th|td|h\d)>`)
	htmlTag    = regexp.MustCompile(`<[^>]*>`)
)
