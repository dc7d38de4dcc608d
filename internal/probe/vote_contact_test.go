package probe

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// silent lets all probes that begin from now on time out, or pass.
func (w *fakeNetwork) silent(is bool) {
	f, took := up("fine"), time.Millisecond
	if is {
		f, took = down(rota.ClassTimeout, "no answer"), rota.DefaultTiming().Timeout
	}
	w.always(f)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.took = took
}

func votesFor(s rota.Status, r *rota.Report) (n int) {
	for _, o := range r.Opinions {
		n += rota.OneIf(o.Status == s)
	}
	return n
}

// afterCut runs a test at the end of a time without network. The targets are in all stages of failing.
func afterCut(t *testing.T, lasting time.Duration, test func(*Prober, *fakeNetwork)) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		p.Set(targets(50))
		time.Sleep(time.Minute)
		w.silent(true)
		p.SetContact(rota.Contact{Lost: true, Last: time.Now()})
		time.Sleep(lasting)
		test(p, w)
	})
}

func TestFailuresWithoutContactAreNoVotes(t *testing.T) {
	for _, lasting := range []time.Duration{5 * time.Second, 10 * time.Second, 15 * time.Minute} {
		afterCut(t, lasting, func(p *Prober, w *fakeNetwork) {
			w.silent(false)
			for i := range 500 {
				if n := votesFor(rota.Down, p.Votes()); n > 0 {
					t.Errorf("cut for %v: %d votes for down after %d0 ms", lasting, n, i)
					return
				}
				p.SetContact(rota.Contact{})
				time.Sleep(10 * time.Millisecond)
			}
			if n := votesFor(rota.Up, p.Votes()); n != 50 {
				t.Errorf("cut for %v: %d targets are up again", lasting, n)
			}
		})
	}
}

func TestOneNewFailureRestoresAVote(t *testing.T) {
	afterCut(t, time.Minute, func(p *Prober, _ *fakeNetwork) {
		alone := votesFor(rota.Down, p.Report())
		p.SetContact(rota.Contact{})
		time.Sleep(3300 * time.Millisecond)
		if n := votesFor(rota.Down, p.Votes()); n != 50 || alone != 50 {
			t.Errorf("%d votes for down after one timeout, and %d for the node itself before", n, alone)
		}
	})
}

func TestVotesOverALinkThatFlaps(t *testing.T) {
	for lasting, want := range map[time.Duration]int{time.Second: 1, 0: maxDoubts} { // how long a contact is known to have lasted
		afterCut(t, time.Minute, func(p *Prober, _ *fakeNetwork) {
			for i := range want + 2 {
				back := time.Now()
				p.SetContact(rota.Contact{})
				time.Sleep(time.Second)
				if n := votesFor(rota.Down, p.Votes()); n != 50*rota.OneIf(i >= want) {
					t.Errorf("contacts of %v: %d votes for down in number %d", lasting, n, i)
				}
				p.SetContact(rota.Contact{Lost: true, Last: back.Add(lasting)})
				time.Sleep(5 * time.Second)
			}
		})
	}
}

func TestProbeFindsTheNetworkRepairedFirst(t *testing.T) {
	afterCut(t, time.Minute, func(p *Prober, w *fakeNetwork) {
		w.silent(false)
		for votesFor(rota.Up, p.Report()) == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		if n := votesFor(rota.Down, p.Report()); n > 0 {
			t.Errorf("%d old failures count beside the first target that is up", n)
		}
	})
}

func TestFirstProbesWithoutContact(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(10)
		for i := range ts {
			ts[i] = rota.NewTarget(ts[0].Address, rota.Check{Kind: rota.KindTCP, Port: 80 + uint16(i), Timing: rota.DefaultTiming()})
		}
		w.always(unknown(rota.ClassResource, "this process was delayed"))
		p.Set(ts)
		time.Sleep(time.Second)
		p.SetContact(rota.Contact{Lost: true})
		time.Sleep(300 * time.Millisecond)
		w.silent(false)
		time.Sleep(1100 * time.Millisecond)
		if n := votesFor(rota.Up, p.Report()); n != len(ts) {
			t.Errorf("%d of %d targets are known", n, len(ts))
		}
	})
}
