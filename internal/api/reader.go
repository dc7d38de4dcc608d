package api

import (
	"context"
	"crypto/subtle"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/text"
)

// Reader answers requests from what this node has in memory. It changes nothing. Only AskLeader asks another machine.
type Reader struct {
	o       Options
	sources status.Sources
	clients atomic.Pointer[clients.Map] // the last one that explained a client
}

func newReader(o Options) *Reader {
	s := &Reader{o: o}
	s.sources = status.Sources{
		Node: o.Node, Now: o.Now, State: o.LocalState, Records: s.Records, Reports: o.Reports, Cluster: o.Cluster,
		Publishers: o.Publishers, NameServer: o.NameServer, Proof: o.Proof, Agreement: o.Agreement, Probes: o.Probes, Cuts: o.Cuts,
		FirstFailure: o.FirstFailure, VantageStats: o.VantageStats, Leader: o.LeaderFacts,
		LastSeen: o.LastSeen, Removal: o.Removal, Unstable: o.Unstable, Failover: o.Failover, Judge: o.Judge,
		Frozen: o.Frozen, Answered: o.Answered, OrdersHere: o.AppendHere != nil,
		SiteCountries: o.SiteCountries, OldTTLs: o.OldTTLs, Repeating: o.Repeating, Crashing: o.Crashing, CutOff: o.CutOff,
	}
	return s
}

// View returns what this node shows now. After AskLeader, that includes the leader's facts.
func (s *Reader) View() *status.View { return s.sources.View() }

// OwnView returns what this node knows by itself. Whatever decides, records or notifies uses this view.
func (s *Reader) OwnView() status.OwnView { return s.sources.OwnView() }

// AskLeader is Options.AskLeader. The server calls it before each request that only reads.
func (s *Reader) AskLeader(ctx context.Context) { s.o.AskLeader(ctx) }

// viewWithLeader returns a view with the leader's facts of this moment. It returns own if this node gets no copy.
func (s *Reader) viewWithLeader(ctx context.Context, own *status.View) *status.View {
	if own.State.IsLocal() { // the reply to an order with --here must not wait for a leader
		return own
	}
	s.AskLeader(ctx)
	if s.CopiedFacts() == nil {
		return own
	}
	return s.View().WithState(own.State)
}

// CopiedFacts returns the leader's facts that View would use, or nil.
func (s *Reader) CopiedFacts() *status.LeaderFacts { return s.sources.CopiedFacts(s.sources.State()) }

// Service returns one service with its endpoints.
func (s *Reader) Service(ctx context.Context, in *NameInput) (*status.ServiceDetail, error) {
	v := s.View()
	if err := auth.CallerOf(ctx).CheckService(v.State, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.State, in.Name)
	if err != nil {
		return nil, err
	}
	return v.Detail(svc), nil
}

// Voters is Vantages without the counts, which take a look at every target.
func (s *Reader) Voters() *status.VantageList { return new(s.View().Vantages(nil)) }

// Vantages returns who votes.
func (s *Reader) Vantages(context.Context, *noInput) (*status.VantageList, error) {
	v := s.View()
	out := v.Vantages(v.VantageStats())
	v.CountOpinions(out.Items)
	return &out, nil
}

// Zones returns zones and who has them.
func (s *Reader) Zones(context.Context, *noInput) (*List[status.ZoneView], error) {
	v := s.View()
	return list(v.State, v.Zones()), nil
}

func (s *Reader) getNameServer(context.Context, *noInput) (*status.NameServer, error) {
	ns := s.View().NameServer()
	if ns == nil {
		return nil, statusError(http.StatusNotFound, "rota answers no queries itself: dns is not configured")
	}
	return ns, nil
}

type publishersInput struct {
	Brief bool `query:"brief" doc:"Leave out the records."`
}

// Publishers returns publishers and the state of their DNS.
func (s *Reader) Publishers(_ context.Context, in *publishersInput) (*List[status.PublisherStatus], error) {
	v := s.View()
	out := slices.Clone(v.Publishers)
	for i := range out {
		out[i].Zones = slices.Clone(out[i].Zones)
		for j := range out[i].Zones {
			z := &out[i].Zones[j]
			z.Error = text.Clean(z.Error)
			if in != nil && in.Brief {
				z.Records = nil
			}
		}
	}
	return list(v.State, out), nil
}

// Changes returns changes of answers and of DNS, oldest first.
func (s *Reader) Changes(_ context.Context, in *LimitInput) (*List[status.ChangeView], error) {
	v := s.View()
	out := status.Changes(s.withLocalRecords(in.After))
	return list(v.State, out[max(0, len(out)-in.Limit):]), nil
}

// Cluster returns the state of this node and the cluster.
func (s *Reader) Cluster(context.Context, *noInput) (*status.ClusterStatus, error) {
	if s.o.Cluster == nil {
		return nil, statusError(http.StatusNotFound, "this node is in no cluster")
	}
	out := s.o.Cluster()
	if facts := s.CopiedFacts(); facts != nil {
		out.Members = facts.WithContacts(out.Members)
	}
	return &out, nil
}

// Explain returns why a name has its answer.
func (s *Reader) Explain(ctx context.Context, in *ExplainInput) (*status.Explained, error) {
	v := s.View()
	if err := auth.CallerOf(ctx).CheckService(v.State, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.State, in.Name)
	if claimed := claimsAt(v.State, in.Name); err != nil && len(claimed) > 0 {
		return v.ExplainClaim(claimed, in.Type), nil
	}
	if err != nil {
		return nil, err
	}
	t, err := rota.ParseType(in.Type)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	x, ok := v.Explain(svc.Name, t)
	if !ok {
		return nil, statusError(http.StatusNotFound, "service %s has no answer yet", svc.Name.Short())
	}
	var out *status.Explained
	if in.Client == "" {
		out = v.ExplainForAll(svc, x)
	} else {
		subnet, err := status.ParseClient(in.Client)
		if err != nil {
			return nil, statusError(http.StatusUnprocessableEntity, "client %v", err)
		}
		out = v.ExplainForClient(svc, t, subnet, func() *clients.Map { return s.clientMap(v.State.Catalog().SiteMap()) })
	}
	out.Client, out.Added = in.Client, addedView(v.State, svc.Name)
	return allowedOfExplained(auth.CallerOf(ctx).Names, out), nil
}

type configOutput struct {
	ContentType string `header:"Content-Type"`
	Body        []byte
}

// configInput lets the node compare the digests. Its own digest covers the secrets that stand in its files, so whoever
// had it could guess them offline.
type configInput struct {
	Digest string `query:"digest" maxLength:"64" doc:"Answer only true or false: whether the loaded files have this digest."`
}

func (s *Reader) getConfig(ctx context.Context, in *configInput) (*configOutput, error) {
	if s.o.Config == nil {
		return nil, statusError(http.StatusNotFound, "rota runs without a configuration file")
	}
	if in.Digest != "" {
		isSame := subtle.ConstantTimeCompare([]byte(in.Digest), []byte(s.o.ConfigDigest())) == 1
		return &configOutput{"application/yaml", strconv.AppendBool(nil, isSame)}, nil
	}
	var text []byte
	for part := range s.o.Config() {
		if err := ctx.Err(); err != nil { // A large configuration takes seconds, and the caller may have left.
			return nil, err
		}
		text = append(text, part...)
	}
	return &configOutput{"application/yaml", text}, nil
}

// Records returns the remembered events with their effects, oldest first.
func (s *Reader) Records() []explain.Record { return s.withLocalRecords(0) }

// StateIndex returns the index of the last event in the state.
func (s *Reader) StateIndex() uint64 { return s.o.Source.State().Index() }

// StateTime returns the time of the last change of the state, also of one that this node has made alone.
func (s *Reader) StateTime() time.Time { return s.o.LocalState().At() }

func (s *Reader) listInstructions(context.Context, *noInput) (*List[state.Instructed], error) {
	v := s.View()
	return list(v.State, slices.Clone(v.State.Publishing().Instructed())), nil
}

// FreezeState returns what is frozen, and by whom.
func (s *Reader) FreezeState(context.Context, *noInput) (*status.FreezeView, error) {
	return s.View().Freeze(), nil
}

// Overrides returns the overrides that are in effect.
func (s *Reader) Overrides(ctx context.Context, _ *noInput) (*List[ListedOverride], error) {
	v, names := s.View(), auth.CallerOf(ctx).Names
	exists := v.State.EndpointExists()
	var out []ListedOverride
	for _, o := range v.State.Overrides() {
		if v.State.IsActive(&o, v.Now) && names.Allows(o.Endpoint.Service) {
			alias := v.State.PlaceholderName(o.Endpoint)
			out = append(out, ListedOverride{Override: o, Alias: alias, Gone: !exists(o.Endpoint)})
		}
	}
	return list(v.State, out), nil
}

// clientMap keeps the last map, because a new one reads the whole database.
func (s *Reader) clientMap(sites *rota.SiteMap) *clients.Map {
	var locations *clients.Locations
	if s.o.Locations != nil {
		locations = s.o.Locations()
	}
	m := s.clients.Load()
	if m == nil || m.SiteMap() != sites || m.Locations() != locations {
		m = clients.NewMap(sites, locations)
		s.clients.Store(m)
	}
	return m
}

// ProblemsInput selects problems.
type ProblemsInput struct {
	Service string `query:"service" maxLength:"1100" doc:"Of the problems that only concern services, those of this one. The other problems are there, too."`
}

func (s *Reader) listProblems(_ context.Context, in *ProblemsInput) (*List[problem.Problem], error) {
	v := s.View()
	if in.Service == "" {
		return list(v.State, v.Problems()), nil
	}
	svc, err := serviceNamed(v.State, in.Service)
	if err != nil {
		return nil, err
	}
	return list(v.State, v.ProblemsOf(svc)), nil
}

// Problems returns what is wrong, the worst first.
func (s *Reader) Problems(ctx context.Context, _ *noInput) (*List[problem.Problem], error) {
	return s.listProblems(ctx, &ProblemsInput{})
}

// Summary returns the summary of a service, or of all if name is empty.
func (s *Reader) Summary(name string) (*status.Summary, error) {
	v := s.View()
	if name == "" {
		return v.Summary(nil), nil
	}
	svc, err := serviceNamed(v.State, name)
	if err != nil {
		return nil, err
	}
	return v.Summary(svc), nil
}

// Maintenance returns the planned maintenance.
func (s *Reader) Maintenance(context.Context, *noInput) (*List[status.MaintenanceView], error) {
	v := s.View()
	return list(v.State, v.Maintenance()), nil
}

func (s *Reader) removedServices(context.Context, *noInput) (*List[status.RemovedService], error) {
	v := s.View()
	return list(v.State, v.RemovedServices()), nil
}

// Readiness returns whether the next failover of each service would work. A token that is limited to some names may not
// ask for it, because its counts and findings are about all services. Such a token gets the judgment with each service.
func (s *Reader) Readiness(context.Context, *noInput) (*status.FailoverReport, error) {
	return new(s.View().Failover()), nil
}

// Overview is what `rota status` begins with. It is short also if an outage hits very many services.
type Overview struct {
	Services List[status.ServiceView] `json:"services" doc:"Of similar services only the first 20; similar counts the others."`
	Problems List[problem.Problem]    `json:"problems"`
}

func (s *Reader) overview(context.Context, *noInput) (*Overview, error) {
	v := s.View()
	services, problems := v.Overview()
	return &Overview{*list(v.State, services), *list(v.State, problems)}, nil
}

func (s *Reader) digest(context.Context, *noInput) (*status.Digest, error) {
	return s.View().Digest(), nil
}
