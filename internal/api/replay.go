package api

import (
	"context"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// ReplayQuery selects a part of the history.
type ReplayQuery struct {
	Since, Until time.Time
	Services     []rota.Name // none: all
	Anonymize    bool
}

// Replay is a part of the history as files for `rota test`.
type Replay struct {
	Test   string   `json:"test" doc:"A test file, in YAML."`
	Config string   `json:"config" doc:"The rota.yaml that it names, without secrets."`
	Notes  []string `json:"notes,omitempty" doc:"What is missing in this replay."`
}

type replayInput struct {
	Since     string   `query:"since" required:"true" minLength:"1" maxLength:"40" doc:"A time such as 2026-12-01T01:00:00Z, or how long ago, such as 12h."`
	Until     string   `query:"until" maxLength:"40" doc:"Likewise, at most 7 days later. Default: now."`
	Match     []string `query:"match,explode" maxItems:"100" doc:"Only the services with these endpoints: SERVICE, ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
	Anonymize bool     `query:"anonymize" doc:"Replace all names and addresses."`
}

func (s *Diagnostics) replay(_ context.Context, in *replayInput) (*Replay, error) {
	if s.writeReplay == nil {
		return nil, statusError(http.StatusNotFound, "this node keeps no history")
	}
	select {
	case s.replaying <- struct{}{}:
		defer func() { <-s.replaying }()
	default:
		return nil, retryLater(statusError(http.StatusServiceUnavailable, "somebody else has asked for a replay, which is not finished: try again"))
	}
	q, err := in.query(s.view())
	if err != nil {
		return nil, err
	}
	out, err := s.writeReplay(q)
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	return &out, nil
}

func (in *replayInput) query(v *status.View) (q ReplayQuery, err error) {
	q.Anonymize = in.Anonymize
	if q.Since, err = parsePast("since", in.Since, v.Now); err != nil {
		return q, err
	}
	if in.Until != "" {
		if q.Until, err = parsePast("until", in.Until, v.Now); err != nil {
			return q, err
		}
	}
	if in.Until == "" || q.Until.After(v.Now) {
		q.Until = v.Now
	}
	seen := map[rota.Name]bool{}
	for _, pattern := range in.Match {
		ids, err := v.State.Matcher().Match(pattern)
		if err != nil {
			return q, noMatch(v.State, pattern, err)
		}
		for _, id := range ids {
			if !seen[id.Service] {
				seen[id.Service], q.Services = true, append(q.Services, id.Service)
			}
		}
	}
	return q, nil
}
