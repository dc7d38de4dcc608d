package api

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Reader answers requests from what this node has in memory. It changes nothing, and asks no other machine.
type Reader struct {
	o       Options
	sources Sources
	clients atomic.Pointer[rota.ClientMap] // the last one that explained a client
}

func newReader(o Options) *Reader {
	s := &Reader{o: o}
	s.sources = Sources{
		Node: o.Node, Now: o.Now, State: o.LocalState, Records: s.Records, Reports: o.Reports, Cluster: o.Cluster,
		Publishers: o.Publishers, NameServer: o.NameServer, Proof: o.Proof, Agreement: o.Agreement, Probes: o.Probes,
		Frozen: o.Frozen, Answered: o.Answered, OrdersHere: o.AppendHere != nil,
	}
	return s
}

// View returns what this node knows now.
func (s *Reader) View() *view { return s.sources.view() }

// Services returns services and what they answer.
func (s *Reader) Services(ctx context.Context, in *FilterInput) (*List[ServiceView], error) {
	return s.listServices(ctx, &servicesInput{PageInput: PageInput{FilterInput: *in}})
}

// Service returns one service with its endpoints.
func (s *Reader) Service(ctx context.Context, in *NameInput) (*ServiceDetail, error) {
	v := s.View()
	if err := callerOf(ctx).checkService(v.state, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.state, in.Name)
	if err != nil {
		return nil, err
	}
	return v.detail(svc), nil
}

// Checks returns targets, and what each vantage found.
func (s *Reader) Checks(_ context.Context, in *FilterInput) (*List[CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, false)
}

// maxTraced limits the checks in an answer with traces: each may have a dozen of some kilobytes.
const maxTraced = 100

func (s *Reader) listTraces(_ context.Context, in *FilterInput) (*List[CheckView], error) {
	return s.checks(&PageInput{FilterInput: *in}, true)
}

// checks returns the targets that match a request, with or without traces of their probes.
func (s *Reader) checks(in *PageInput, traces bool) (*List[CheckView], error) {
	v := s.View()
	wanted, err := wantedTargets(v.state, &in.FilterInput)
	if err != nil {
		return nil, err
	}
	if traces && len(wanted) > maxTraced {
		return nil, problem(http.StatusUnprocessableEntity, "traces of %d checks are too many for one answer: match at most %d", len(wanted), maxTraced)
	}
	from, found := slices.BinarySearch(wanted, rota.TargetID(in.After))
	if found {
		from++
	}
	out, next := []CheckView{}, ""
	for _, id := range wanted[from:] {
		if in.full(len(out)) {
			next = string(out[len(out)-1].Target)
			break
		}
		if t, ok := v.state.Target(id); ok {
			out = append(out, v.check(t, traces))
		}
	}
	return page(v.state, out, next), nil
}

// Voters is Vantages without the counts, which take a look at every target.
func (s *Reader) Voters() *VantageList { return new(s.View().vantages(nil)) }

// Vantages returns who votes.
func (s *Reader) Vantages(context.Context, *noInput) (*VantageList, error) {
	v := s.View()
	out := v.vantages(s.o.VantageStats())
	v.countOpinions(out.Items)
	v.countPastVotes(out.Items)
	return &out, nil
}

// Zones returns zones and who has them.
func (s *Reader) Zones(context.Context, *noInput) (*List[ZoneView], error) {
	v := s.View()
	return list(v.state, v.zones()), nil
}

func (s *Reader) getNameServer(context.Context, *noInput) (*NameServer, error) {
	ns := s.View().nameServer()
	if ns == nil {
		return nil, problem(http.StatusNotFound, "rota answers no queries itself: dns is not configured")
	}
	return ns, nil
}

type publishersInput struct {
	Brief bool `query:"brief" doc:"Leave out the records."`
}

// Publishers returns publishers and the state of their DNS.
func (s *Reader) Publishers(_ context.Context, in *publishersInput) (*List[PublisherStatus], error) {
	v := s.View()
	out := slices.Clone(v.publishers)
	for i := range out {
		out[i].Zones = slices.Clone(out[i].Zones)
		for j := range out[i].Zones {
			z := &out[i].Zones[j]
			z.Error = rota.CleanText(z.Error)
			if in != nil && in.Brief {
				z.Records = nil
			}
		}
	}
	return list(v.state, out), nil
}

// Changes returns changes of answers and of DNS, oldest first.
func (s *Reader) Changes(_ context.Context, in *LimitInput) (*List[ChangeView], error) {
	v := s.View()
	out := changes(s.withLocalRecords(in.After))
	return list(v.state, out[max(0, len(out)-in.Limit):]), nil
}

// Cluster returns the state of this node and the cluster.
func (s *Reader) Cluster(context.Context, *noInput) (*ClusterStatus, error) {
	if s.o.Cluster == nil {
		return nil, problem(http.StatusNotFound, "this node is in no cluster")
	}
	out := s.o.Cluster()
	return &out, nil
}

// Explain returns why a name has its answer.
func (s *Reader) Explain(ctx context.Context, in *ExplainInput) (*Explained, error) {
	v := s.View()
	if err := callerOf(ctx).checkService(v.state, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.state, in.Name)
	if claimed := claimsAt(v.state, in.Name); err != nil && len(claimed) > 0 {
		return v.explainClaim(claimed, in.Type), nil
	}
	if err != nil {
		return nil, err
	}
	t, err := rota.ParseType(in.Type)
	if err != nil {
		return nil, problem(http.StatusUnprocessableEntity, "%v", err)
	}
	x, ok := v.state.Explain(svc.Name, t)
	if !ok {
		return nil, problem(http.StatusNotFound, "service %s has no answer yet", svc.Name.Short())
	}
	var out *Explained
	if in.Client == "" {
		out = v.explainedForAll(svc, x)
	} else {
		subnet, err := ParseClient(in.Client)
		if err != nil {
			return nil, problem(http.StatusUnprocessableEntity, "client %v", err)
		}
		out = v.explainedForClient(svc, t, subnet, func() *rota.ClientMap { return s.clientMap(v.state.Catalog().SiteMap()) })
	}
	out.Client, out.Added = in.Client, addedView(v.state, svc.Name)
	return allowedOfExplained(callerOf(ctx).names, out), nil
}

type configOutput struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

func (s *Reader) getConfig(context.Context, *noInput) (*configOutput, error) {
	if s.o.Config == nil {
		return nil, problem(http.StatusNotFound, "rota runs without a configuration file")
	}
	return &configOutput{"application/yaml", s.o.Config()}, nil
}

// Records returns the remembered events with their effects, oldest first.
func (s *Reader) Records() []rota.Record { return s.withLocalRecords(0) }

// StateIndex returns the index of the last event in the state.
func (s *Reader) StateIndex() uint64 { return s.o.Source.State().Index() }

// StateTime returns the time of the last change of the state, also of one that this node has made alone.
func (s *Reader) StateTime() time.Time { return s.o.LocalState().At() }

func (s *Reader) listInstructions(context.Context, *noInput) (*List[rota.Instructed], error) {
	v := s.View()
	return list(v.state, slices.Clone(v.state.Publishing().Instructed())), nil
}

// FreezeState returns what is frozen, and by whom.
func (s *Reader) FreezeState(context.Context, *noInput) (*FreezeView, error) {
	return s.View().freeze(), nil
}

// Overrides returns the overrides that are in effect.
func (s *Reader) Overrides(ctx context.Context, _ *noInput) (*List[rota.Override], error) {
	v, names := s.View(), callerOf(ctx).names
	out := slices.DeleteFunc(v.state.Overrides(), func(o rota.Override) bool { return !v.state.IsActive(&o, v.now) || !names.allows(o.Endpoint.Service) })
	return list(v.state, out), nil
}

// clientMap keeps the last map, because a new one reads the whole database.
func (s *Reader) clientMap(sites *rota.SiteMap) *rota.ClientMap {
	var locations *rota.Locations
	if s.o.Locations != nil {
		locations = s.o.Locations()
	}
	m := s.clients.Load()
	if m == nil || m.SiteMap() != sites || m.Locations() != locations {
		m = rota.NewClientMap(sites, locations)
		s.clients.Store(m)
	}
	return m
}

// ProblemsInput selects problems.
type ProblemsInput struct {
	Service string `query:"service" maxLength:"1100" doc:"Of the problems that only concern services, those of this one. The other problems are there, too."`
}

func (s *Reader) listProblems(_ context.Context, in *ProblemsInput) (*List[Problem], error) {
	v := s.View()
	if in.Service == "" {
		return list(v.state, v.problems()), nil
	}
	svc, err := serviceNamed(v.state, in.Service)
	if err != nil {
		return nil, err
	}
	return list(v.state, v.problemsOf(svc)), nil
}

// Problems returns what is wrong, the worst first.
func (s *Reader) Problems(ctx context.Context, _ *noInput) (*List[Problem], error) {
	return s.listProblems(ctx, &ProblemsInput{})
}

// Summary returns the summary of a service, or of all if name is empty.
func (s *Reader) Summary(name string) (*Summary, error) {
	v := s.View()
	if name == "" {
		return v.Summary(nil), nil
	}
	svc, err := serviceNamed(v.state, name)
	if err != nil {
		return nil, err
	}
	return v.Summary(svc), nil
}

// Maintenance returns the planned maintenance.
func (s *Reader) Maintenance(context.Context, *noInput) (*List[MaintenanceView], error) {
	v := s.View()
	return list(v.state, v.maintenance()), nil
}

func (s *Reader) removedServices(context.Context, *noInput) (*List[RemovedService], error) {
	v := s.View()
	return list(v.state, v.removedServices()), nil
}
