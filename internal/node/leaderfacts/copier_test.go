package leaderfacts

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/util/clock"
)

type logWithClock struct{ *statustest.Log }

func (logWithClock) Now() time.Time { return time.Now() }

// pair is a leader, and a follower with a log of its own.
type pair struct {
	*Copier
	leader, follower *statustest.Cluster

	delay time.Duration // of each reply
	err   error         // in place of the reply
	calls int
}

func inPair(t *testing.T, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{leader: statustest.NewCluster(t), follower: statustest.NewCluster(t), delay: 10 * time.Millisecond}
		server := &Server{View: p.leader.Sources.OwnView, Records: p.leader.Records}
		p.Copier = NewCopier(Options{
			Log: slog.New(slog.DiscardHandler), Events: logWithClock{p.follower.Log}, Leads: func() bool { return false },
			Call: func(ctx context.Context, q Request) (Reply, error) {
				p.calls++
				if err := errors.Join(p.err, clock.Pause(ctx, p.delay, nil)); err != nil {
					return Reply{}, err
				}
				return server.Answer(ctx, q)
			},
		})
		go func() { _ = p.Run(t.Context()) }()
		test(t, p)
	})
}

func (p *pair) hasCopy() bool { return p.Facts(p.follower.State()) != nil }

func drain(x *statustest.Cluster) {
	x.Override(time.Minute, "ann", "an update", rota.ActionDrain, statustest.API, "192.0.2.20")
}

func TestWhenACopyCounts(t *testing.T) {
	ask := func(p *pair) { p.Ask(p.leader.Context()) }
	pause := func(*pair) { time.Sleep(time.Second) }
	order := func(p *pair) { drain(p.leader); drain(p.follower) }
	type steps []func(*pair)
	for name, x := range map[string]struct {
		steps steps // after a first question
		want  bool
	}{
		"at once":                 {nil, true},
		"long after the question": {steps{func(*pair) { time.Sleep(copyLasts) }}, false},
		"after an order":          {steps{order}, false},
		"asked after an order":    {steps{order, ask}, true},
		"after another event": {steps{func(p *pair) {
			p.follower.Must(p.follower.T, state.Event{At: statustest.Start, Kind: state.EventTick})
		}}, true},
		"the follower lacks an order": {steps{pause, func(p *pair) { drain(p.leader) }, ask}, false},
		"the order arrives in time": {steps{pause, func(p *pair) {
			drain(p.leader)
			time.AfterFunc(patience/2, func() { drain(p.follower) })
		}, ask}, true},
		"the leader refuses": {steps{pause, func(p *pair) { p.err = errors.New("no such path") }, ask}, false},
		"the leader is slow": {steps{pause, func(p *pair) { p.delay = 2 * patience }, ask}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(t *testing.T, p *pair) {
				ask(p)
				for _, step := range x.steps {
					step(p)
				}
				if got := p.hasCopy(); got != x.want {
					t.Errorf("the copy counts: %v", got)
				}
			})
		})
	}
}

func TestOnlyQuestionsCauseRequestsAndShareThem(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		time.Sleep(time.Hour)
		var pages sync.WaitGroup
		for i := range 20 {
			pages.Go(func() {
				time.Sleep(time.Duration(i) * 5 * time.Millisecond)
				p.Ask(t.Context())
			})
		}
		pages.Wait()
		time.Sleep(time.Hour)
		if p.calls != 1 {
			t.Errorf("the leader got %d requests", p.calls)
		}
	})
}

func TestHangingLeaderDelaysACommandOnce(t *testing.T) {
	inPair(t, func(t *testing.T, p *pair) {
		p.delay = time.Hour
		began := time.Now()
		for range 5 {
			p.Ask(t.Context())
		}
		if took := time.Since(began); took != patience {
			t.Errorf("five questions took %v", took)
		}
	})
}
