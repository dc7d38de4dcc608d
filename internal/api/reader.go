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
	clients atomic.Pointer[rota.ClientMap] // the last one that explained a client
}

// Services returns services and what they answer.
func (s *Reader) Services(ctx context.Context, in *FilterInput) (*List[ServiceView], error) {
	return s.listServices(ctx, &servicesInput{PageInput: PageInput{FilterInput: *in}})
}

// Service returns one service with its endpoints.
func (s *Reader) Service(ctx context.Context, in *NameInput) (*ServiceDetail, error) {
	v := s.view()
	if err := callerOf(ctx).checkService(v.state, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.state, in.Name)
	if err != nil {
		return nil, err
	}
	out := &ServiceDetail{Index: v.state.Index(), At: v.state.At(), Service: v.service(svc), Members: []EndpointView{}}
	for i := range svc.Endpoints {
		out.Members = append(out.Members, v.endpoint(svc, &svc.Endpoints[i]))
	}
	setReasons(v.state, svc, out.Members)
	out.Routes, out.Derived = routeViews(v.state, svc), derivedRecords(v.state, svc, rota.DefaultPlace)
	return out, nil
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
	v := s.view()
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
func (s *Reader) Voters() *VantageList { return new(s.view().vantages(nil)) }

// Vantages returns who votes.
func (s *Reader) Vantages(context.Context, *noInput) (*VantageList, error) {
	v := s.view()
	out := v.vantages(s.o.VantageStats())
	v.countOpinions(out.Items)
	v.countPastVotes(out.Items)
	return &out, nil
}

func (s *Reader) nameServer() *NameServer {
	if s.o.NameServer == nil {
		return nil
	}
	ns := s.o.NameServer()
	return &ns
}

// Zones returns zones and who has them.
func (s *Reader) Zones(context.Context, *noInput) (*List[ZoneView], error) {
	v := s.view()
	return list(v.state, zoneViews(v.state, v.publishers, s.nameServer())), nil
}

func (s *Reader) getNameServer(context.Context, *noInput) (*NameServer, error) {
	ns := s.nameServer()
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
	v := s.view()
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
	v := s.view()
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
	v := s.view()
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
	if in.Client == "" {
		return callerOf(ctx).names.ofExplained(v.explainedForAll(svc, x, s.Records())), nil
	}
	c, err := s.answerClient(v.state, svc, in.Client)
	if err != nil {
		return nil, err
	}
	x, _ = v.state.ExplainFor(svc.Name, t, c.place)
	x.Answer = answerOfType(c.records, t)
	if c.Spills {
		x.Summary += "; this client spills, so it does not get the endpoints that are selected for its site"
	}
	out := v.explained(svc, x, s.Records())
	out.Client, out.ForClient, out.Derived = in.Client, &c.ClientView, c.derived()
	return callerOf(ctx).names.ofExplained(&out), nil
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
	v := s.view()
	return list(v.state, slices.Clone(v.state.Publishing().Instructed())), nil
}

func (s *Reader) frozen() *FreezeView {
	out := &FreezeView{Cluster: s.o.Source.State().Frozen()}
	if s.o.Frozen != nil {
		out.Node = s.o.Frozen()
	}
	return out
}

// FreezeState returns what is frozen, and by whom.
func (s *Reader) FreezeState(context.Context, *noInput) (*FreezeView, error) { return s.frozen(), nil }

// Overrides returns the overrides that are in effect.
func (s *Reader) Overrides(ctx context.Context, _ *noInput) (*List[rota.Override], error) {
	v, names := s.view(), callerOf(ctx).names
	out := slices.DeleteFunc(v.state.Overrides(), func(o rota.Override) bool { return !v.state.IsActive(&o, v.now) || !names.allows(o.Endpoint.Service) })
	return list(v.state, out), nil
}
