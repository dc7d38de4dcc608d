package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// NodeHistory is the reply of one node to a traffic.Query.
type NodeHistory struct {
	Node string
	traffic.History
	Err error
}

// AskNodes sends a query to the nodes, this one included, and waits until ctx ends at most. all is false if there may be others, which it cannot ask.
type AskNodes func(ctx context.Context, q traffic.Query) (replies []NodeHistory, all bool)

// AnswersInput selects the counted answers of a service.
type AnswersInput struct {
	Name string `query:"name" required:"true" minLength:"1" maxLength:"300" doc:"Domain name of a service."`
	For  string `query:"for" default:"2h" enum:"2m,2h,24h" doc:"How far back."`
}

// AnswerCounts says how many answers of rota's name servers began with each endpoint of a service.
type AnswerCounts struct {
	Service   string                    `json:"service"`
	From      time.Time                 `json:"from" doc:"Beginning of the first of 120 steps."`
	Until     time.Time                 `json:"until" doc:"End of the last step, which may be shorter than the others."`
	Step      time.Duration             `json:"step_ns"`
	Endpoints []traffic.EndpointAnswers `json:"endpoints" nullable:"false" doc:"Those that are in the answer or have been answered, summed over the nodes without an error."`
	Nodes     []CountingNode            `json:"nodes" nullable:"false" doc:"The nodes that were asked, without those that have no name server."`
	Unasked   bool                      `json:"unasked,omitempty" doc:"There may be other nodes: standbys under a Lease cannot be asked."`
	Uncounted []string                  `json:"uncounted" nullable:"false" doc:"Publishers of the service. rota cannot count the answers of their DNS."`
}

// CountingNode says whether the answers of a node are in AnswerCounts.
type CountingNode struct {
	Node  string    `json:"node"`
	Since time.Time `json:"since,omitzero" doc:"The steps have its answers from this time on."`
	Error string    `json:"error,omitempty" doc:"Why its answers are missing."`
}

// Limits of requests for counted answers.
const (
	countingTimeout = time.Second // the page of a service waits that long for a silent node
	maxCounting     = 32          // at the same time
)

// Answers asks all nodes how they have answered for a service.
func (s *Diagnostics) Answers(ctx context.Context, in *AnswersInput) (*AnswerCounts, error) {
	v := s.view()
	if err := auth.CallerOf(ctx).CheckService(v.State, in.Name); err != nil {
		return nil, err
	}
	svc, err := serviceNamed(v.State, in.Name)
	if err != nil {
		return nil, err
	}
	span, err := time.ParseDuration(in.For)
	if err != nil || !slices.Contains(traffic.Spans[:], span) {
		return nil, statusError(http.StatusUnprocessableEntity, "for %q: want 2m, 2h or 24h", in.For)
	}
	q := traffic.NewQuery(svc.Name, span, v.Now)
	out := &AnswerCounts{Service: svc.Name.Short(), From: q.From(), Until: q.Until, Step: q.Step()}
	out.Uncounted = slices.DeleteFunc(slices.Clone(svc.Publish), func(p string) bool { return p == rota.Embedded })
	if s.askNodes == nil || !slices.Contains(svc.Publish, rota.Embedded) {
		return out, nil
	}
	select {
	case s.counting <- struct{}{}:
		defer func() { <-s.counting }()
	default:
		return nil, statusError(http.StatusServiceUnavailable, "too many requests for counted answers wait for other nodes: try again")
	}
	ctx, cancel := context.WithTimeout(ctx, countingTimeout)
	defer cancel()
	replies, all := s.askNodes(ctx, q)
	out.Nodes, out.Endpoints, out.Unasked = countingNodes(replies), sumOfNodes(replies, servingNow(v.State, svc)), !all
	return out, nil
}

func countingNodes(replies []NodeHistory) (nodes []CountingNode) {
	for _, r := range replies {
		if r.Err != nil {
			nodes = append(nodes, CountingNode{Node: r.Node, Error: r.Err.Error()})
		} else if !r.Since.IsZero() {
			nodes = append(nodes, CountingNode{Node: r.Node, Since: r.Since})
		}
	}
	slices.SortFunc(nodes, func(a, b CountingNode) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}

// servingNow returns empty counts for the endpoints in the answer, so that a name without clients shows zeros.
func servingNow(st *state.State, svc *rota.Service) (empty []traffic.EndpointAnswers) {
	sel := st.Selection(svc.Name)
	if sel == nil {
		return nil
	}
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m != nil && m.Serves() && !e.Alias {
			empty = append(empty, traffic.EndpointAnswers{Endpoint: e.Address.String(), Site: e.Site})
		}
	}
	return empty
}

// sumOfNodes adds the counts of the replies to all.
func sumOfNodes(replies []NodeHistory, all []traffic.EndpointAnswers) (sums []traffic.EndpointAnswers) {
	for _, r := range replies {
		if r.Err == nil {
			all = append(all, r.Endpoints...)
		}
	}
	slices.SortStableFunc(all, func(a, b traffic.EndpointAnswers) int { return cmp.Compare(a.Endpoint, b.Endpoint) })
	for i, e := range all {
		if i == 0 || e.Endpoint != all[i-1].Endpoint {
			sums = append(sums, traffic.EndpointAnswers{Endpoint: e.Endpoint, Answers: make([]uint64, traffic.Steps)})
		}
		sum := &sums[len(sums)-1]
		sum.Site, sum.Total = cmp.Or(sum.Site, e.Site), sum.Total+e.Total
		for step := range min(len(e.Answers), traffic.Steps) {
			sum.Answers[step] += e.Answers[step]
		}
	}
	return sums
}
