package page

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// cluster is the page about where rota writes and who decides.
type cluster struct {
	Heading  heading
	Notice   *notice
	Zones    []zoneRow
	Standby  bool // another node writes, so this one does not know the state of the DNS
	Held     []heldRow
	Vantages []vantageRow
	Decide   string
	Nodes    []nodeRow
	Majority string
	Freezes  []string // by whom and why

	FreezeReason string // as typed into a refused form
}

type zoneRow struct {
	Look                  look
	Zone, Publisher, Text string
	Written               time.Time
}

type heldRow struct {
	Publisher, Zone, Text, Command string
	Names, Changes                 []string
	Reason                         string // as typed into a refused form
}

type vantageRow struct {
	Look                     look
	Name, Note               string
	Heard                    time.Time
	Up, Down, Unknown, Alone string
}

type nodeRow struct {
	Look                look
	Name, Role, Address string
}

func (s *Site) cluster(w http.ResponseWriter, r *http.Request) {
	sent := s.replies.take(r)
	ctx, f := r.Context(), s.frame(r, "/cluster")
	p := &cluster{Notice: sent.notice}
	publishers, err := s.api.Reader.Publishers(ctx, nil)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	vantages, err := s.api.Reader.Vantages(ctx, nil)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	found, err := s.api.Reader.Problems(ctx, nil)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	freeze, err := s.api.Reader.FreezeState(ctx, nil)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	p.addZones(publishers.Items, s.api.Reader.View().ReadsDNS)
	if own, err := s.api.Reader.Zones(ctx, nil); err == nil {
		p.addOwnZones(own.Items)
	}
	p.addVantages(vantages)
	if c, err := s.api.Reader.Cluster(ctx, nil); err == nil { // a node that runs alone is in no cluster
		p.addNodes(c)
	}
	p.Freezes = freezeTexts(freeze)
	p.keepReason(r)
	p.Heading = p.heading(found.Items, vantages)
	f.Title, f.Icon = strings.TrimSuffix(p.Heading.Title, "."), p.Heading.Look.Icon
	s.renderStatus(w, r, f, clusterPage(f, p), sent.status)
}

// keepReason puts the reason of a refused request back into the form that sent it.
func (p *cluster) keepReason(r *http.Request) {
	reason := r.PostFormValue("reason")
	if r.PostFormValue("do") == "freeze" {
		p.FreezeReason = reason
	}
	for i, h := range p.Held {
		if h.isNamedBy(r) {
			p.Held[i].Reason = reason
		}
	}
}

// freezeTexts names the freezes that a thaw would end. `rota freeze` freezes the node first and the cluster then, which
// is one order.
func freezeTexts(x *status.FreezeView) (out []string) {
	if x.Cluster != nil {
		out = append(out, "All automatic changes are "+x.Cluster.String()+".")
	}
	if x.Node != nil && (x.Cluster == nil || x.Node.Reason != x.Cluster.Reason) {
		out = append(out, "On this node alone, all automatic changes are "+x.Node.String()+".")
	}
	return out
}

// heading is the worst problem with anything else than the endpoints of a service.
func (p *cluster) heading(found []problem.Problem, v *status.VantageList) heading {
	h := heading{Look: lookUp, Title: "The DNS is in sync"}
	if slices.ContainsFunc(p.Zones, func(z zoneRow) bool { return z.Look.Class != lookUp.Class }) && !p.Standby {
		h = heading{Look: lookUnknown, Title: "Not all zones are in sync"}
	}
	if p.Standby {
		h.Title, h.Text = "This node is not aware of any problem", "Only the leader knows whether its writes to the DNS succeed."
		if v.Ask != "" {
			h.Text += " The leader is " + v.Ask + "."
		}
	}
	for _, x := range found {
		if !problem.TraitsOf(x.Kind).OfServices {
			h = newHeading(status.HeadlineOf(&x))
			if x.Kind != problem.KindFailing && (x.Kind != problem.KindHeld || x.Publisher == "") { // else a section of the page has the details
				h.Text = x.Subject + ": " + x.Text
			}
			break
		}
	}
	if i := slices.IndexFunc(found, func(x problem.Problem) bool { return x.Kind == problem.KindDead }); i >= 0 { // what keeps it there is on this page
		dead := newHeading(status.HeadlineOf(&found[i]))
		h.Look, h.Tone, h.Title = dead.Look, dead.Tone, dead.Title
	}
	fine := 0
	for _, z := range p.Zones {
		if z.Look.Class == lookUp.Class {
			fine++
		}
	}
	if v.Voting >= 0 {
		h.Sums = append(h.Sums, sum{"vantages heard", of(v.Voting, v.Voices)})
	}
	if len(p.Zones) > 0 && !p.Standby {
		h.Sums = append(h.Sums, sum{"zones in sync", of(fine, len(p.Zones))})
	}
	return h
}

func (p *cluster) addZones(list []status.PublisherStatus, readsDNS func(publisher string) bool) {
	for _, x := range list {
		if len(x.Zones) == 0 && !readsDNS(x.Publisher) { // a node that has never led has not looked for the zones
			p.addStandby(zoneRow{Zone: "all zones", Publisher: x.Publisher})
		}
		for _, z := range x.Zones {
			row := zoneRow{Zone: z.Zone.Short(), Publisher: x.Publisher, Written: z.Written, Text: z.Errors()}
			switch z.State {
			case status.ZoneInStep:
				row.Look = lookUp.as("in sync")
			case status.ZonePending, status.ZoneUnread:
				row.Look = lookUnknown.as("waiting")
			case status.ZoneStandby:
				p.addStandby(row)
				continue
			case status.ZoneHeld:
				row.Look = lookHeld
			case status.ZoneFailing:
				row.Look = lookFailing
			default: // frozen, dry-run, released, or a state that only a newer leader knows
				row.Look = lookHeld.as(string(z.State))
			}
			if z.State == status.ZoneFailing && z.Failures > 1 {
				row.Text += fmt.Sprintf(" (%d times in a row)", z.Failures)
			}
			p.Zones = append(p.Zones, row)
			if len(z.Held) > 0 {
				p.Held = append(p.Held, newHeld(x.Publisher, z))
			}
		}
	}
	order := []string{lookFailing.Class, lookHeld.Class, lookUnknown.Class, lookUp.Class}
	slices.SortStableFunc(p.Zones, func(a, b zoneRow) int { return slices.Index(order, a.Look.Class) - slices.Index(order, b.Look.Class) })
}

func (p *cluster) addStandby(row zoneRow) {
	row.Look, row.Text = lookUnknown.as(string(status.ZoneStandby)), "Only the leader writes."
	p.Zones, p.Standby = append(p.Zones, row), true
}

// addOwnZones adds the zones for which rota answers itself.
func (p *cluster) addOwnZones(list []status.ZoneView) {
	for _, z := range list {
		if z.Publisher == rota.Embedded {
			p.Zones = append(p.Zones, zoneRow{Look: lookUp.as("in sync"), Zone: z.Zone, Publisher: "this node", Text: "rota's own name server answers for this zone, at " + humanize.Names(z.Servers, 3) + "."})
		}
	}
}

func newHeld(publisher string, z status.PublishedZone) heldRow {
	h := heldRow{Publisher: publisher, Zone: z.Zone.Short()}
	for _, x := range z.Held {
		if n := x.Change.Key().Name.Short(); !slices.Contains(h.Names, n) {
			h.Names = append(h.Names, n)
		}
		h.Changes = append(h.Changes, x.Change.String())
	}
	h.Text = humanize.Names(h.Changes, 5) + ": " + z.Held[0].Why + "."
	h.Command = "rota apply " + text.ShellWord(publisher+"/"+h.Zone) + " --force --reason TEXT"
	return h
}

// decideText says how many votes a verdict needs.
func decideText(v *status.VantageList) string {
	if v.Voices == 1 {
		return "Only one node or agent votes, so its check results alone decide whether an endpoint is up."
	}
	return fmt.Sprintf("rota needs %s to mark an endpoint as up or down.", humanize.Count(v.Need, "vote"))
}

func (p *cluster) addVantages(list *status.VantageList) {
	p.Decide = decideText(list)
	for _, v := range list.Items {
		row := vantageRow{
			Look: lookUp.as("heard"), Name: v.Vantage, Heard: v.Report, Up: strconv.Itoa(v.Up), Down: strconv.Itoa(v.Down), Unknown: strconv.Itoa(v.Unknown), Alone: strconv.Itoa(v.Against),
		}
		switch v.State {
		case status.VantageVoting:
		case status.VantageAbstaining:
			row.Look, row.Note = lookUnknown.as("abstains"), v.Reason
		case status.VantageUnknown:
			row.Look, row.Note = lookUnknown, v.Reason
			row.Up, row.Down, row.Unknown = "–", "–", "–"
		default:
			row.Look, row.Note = lookFailing.as("silent"), v.Reason
		}
		if list.Voting < 0 { // only the leader can compare the reports
			row.Alone = "–"
		}
		p.Vantages = append(p.Vantages, row)
	}
}

func (p *cluster) addNodes(c *status.ClusterStatus) {
	voters := 0
	for _, m := range c.Members {
		row := nodeRow{Look: lookUp.as("heard"), Name: m.Label(), Role: "nonvoter", Address: m.Address}
		if m.Voter {
			voters++
			row.Role = "voter"
		}
		if m.Leader {
			row.Role = "leader"
		}
		switch {
		case m.Self:
			row.Look = lookUp.as("this node")
		case m.LastContact > 10*time.Second:
			row.Look = lookFailing.as("silent for " + span(m.LastContact))
		case !m.SilentSince.IsZero(), m.LastContact < 0 && c.Leading:
			row.Look = lookFailing.as("silent")
		}
		p.Nodes = append(p.Nodes, row)
	}
	if p.Majority = fmt.Sprintf("%d of %d voters have to agree on each change.", voters/2+1, voters); voters == 1 {
		p.Majority = "This is a single node: while it is stopped, no checks run and the DNS is not updated."
	}
}

// changeCluster does what a form on the page of the cluster asks for.
func (s *Site) changeCluster(w http.ResponseWriter, r *http.Request) {
	s.submit(w, r, clusterOperations)
}

func (s *Site) freeze(r *http.Request) (impact, error) {
	reply, err := s.api.Writer.Freeze(r.Context(), api.FreezeRequest{Reason: r.PostFormValue("reason")})
	if err != nil {
		return impact{}, err
	}
	done := impact{Text: "The cluster is frozen.", trouble: reply.Trouble != ""}
	switch {
	case reply.Event == 0 && reply.Cluster == nil:
		done.Text = "Only this node is frozen, because the cluster was not reached" + humanize.InBrackets(reply.Trouble) +
			". Freeze the other nodes one by one, or run `rota freeze` when the cluster has a leader."
	case done.trouble:
		done.Text += " rota also reports: " + reply.Trouble + "."
	}
	return done, nil
}

// thaw ends the freezes that the page has shown.
func (s *Site) thaw(r *http.Request) (impact, error) {
	if unseenTerms(r, freezeTexts(s.api.Reader.View().Freeze())) > 0 {
		return impact{}, errNotShown
	}
	reply, err := s.api.Writer.Thaw(r.Context(), api.ThawRequest{})
	switch {
	case err != nil:
		return impact{}, err
	case reply.Trouble == "":
		done := impact{Text: "The freeze has ended. "}
		if others := s.api.Reader.View().Freeze().Others; len(others) > 0 {
			done.warn([]string{status.StayFrozenText(others)})
		}
		return done, nil
	case reply.Node != nil || reply.Cluster != nil:
		return impact{}, formError{http.StatusServiceUnavailable, "The freeze has not ended: " + reply.Trouble}
	}
	return impact{Text: "This node is no longer frozen, but the cluster was not reached: " + reply.Trouble, trouble: true}, nil
}

// release lets a publisher write the held changes that the page has shown. If none are held any more, it gives no
// instruction, because that would also let later changes of the same names pass the safety limit.
func (s *Site) release(r *http.Request) (impact, error) {
	s.api.Reader.AskLeader(r.Context())
	publishers, err := s.api.Reader.Publishers(r.Context(), nil)
	if err != nil {
		return impact{}, err
	}
	var now cluster
	now.addZones(publishers.Items, s.api.Reader.View().ReadsDNS)
	i := slices.IndexFunc(now.Held, func(h heldRow) bool { return h.isNamedBy(r) })
	switch {
	case i < 0 && now.Standby:
		const why = "Nothing was changed, because this node no longer leads, or cannot reach the leader. Open the page of the leader."
		return impact{}, formError{http.StatusConflict, why}
	case i < 0:
		return impact{Text: "These changes are no longer held."}, nil
	case unseenTerms(r, now.Held[i].Changes) > 0:
		return impact{}, errNotShown
	}
	held := now.Held[i]
	_, err = s.api.Writer.Instruct(r.Context(), api.InstructionRequest{
		Verb: string(state.VerbApply), Publisher: held.Publisher, Zone: held.Zone, Names: held.Names, For: "10m",
		Reason: r.PostFormValue("reason"),
	})
	return impact{Text: held.Publisher + " may now write the held changes of " + humanize.Names(held.Names, namesInRow) + "."}, err
}

// isNamedBy reports whether a request comes from the form of this row.
func (h heldRow) isNamedBy(r *http.Request) bool {
	return h.Publisher == r.PostFormValue("publisher") && h.Zone == r.PostFormValue("zone")
}
