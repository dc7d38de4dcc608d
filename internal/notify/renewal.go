package notify

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// renewer is a Sender whose receiver may forget what it was told, and tells nobody again if it is repeated.
type renewer interface {
	renewEvery() time.Duration
}

// renewal returns a message with what the receiver was told, and nothing new. found is the same as in the last Look.
func (m Memory) renewal(now time.Time, found []Notice) Message {
	out := Message{Version: 1, Event: EventReminder, At: now.UTC().Round(0)}
	told := map[string]problem.Kind{}
	for _, e := range m.Entries {
		if kind := e.open(); kind != "" {
			told[e.ID] = kind
			sent := e.alerts()
			last := len(sent) - 1
			out.Open = append(out.Open, Open{ID: e.ID, Name: e.Name, Kind: kind, Since: e.Since, alert: sent[last], replaced: sent[:last], away: !e.present()})
		} else if ended := e.endsToRenew(now); len(ended) > 0 {
			out.Over = append(out.Over, Past{ID: e.ID, Name: e.Name, Kind: e.ended, Since: e.Since, Until: e.Changed, alerts: ended})
		}
	}
	for i := 0; i < len(found) && len(out.Problems) < min(maxListed, len(told)); i++ {
		p := &found[i]
		if ids := slices.DeleteFunc(p.IDs(), func(id string) bool { return told[id] != p.Kind }); len(ids) > 0 {
			out.Problems = append(out.Problems, newListed(p.Finding, ids, false))
		}
	}
	return out
}

// endsToRenew returns the alerts whose end a renewal repeats.
//
// The end of a late alert waits, because it would cut briefAlertLasts short. It must still follow: the unconfirmed
// message may have arrived with an end after a day, and Alertmanager shortens an alert only by an end in the past.
func (e *Entry) endsToRenew(now time.Time) []Alert {
	endedLately := now.Sub(e.Changed) < e.quiet()+renewEndsFor || e.owesLateEnd(now)
	switch {
	case e.ended == "" || e.Now != "" || !endedLately:
		return nil
	case now.Before(e.lateAlertEnds):
		return e.endedAlerts[:len(e.endedAlerts)-1]
	}
	return e.endedAlerts
}

func (e *Entry) owesLateEnd(now time.Time) bool { return now.Before(e.lateAlertEnds.Add(renewEndsFor)) }

// renew returns the task that sends a renewal, or nil. It changes no memory, so it neither writes to the cluster's log nor delays the next message.
func (n *Notifier) renew(to Receiver, r *receiver, t *talk, m Message) task {
	if len(m.Open)+len(m.Over) == 0 && !t.unrenewed { // only a success ends the failures
		return nil
	}
	return func(ctx context.Context) func() {
		within, cancel := context.WithTimeout(ctx, sendTimeout)
		defer cancel()
		_, err := to.Sender.Send(within, m)
		return func() {
			if t.ended {
				return
			}
			r.count(err, time.Now())
			if t.unrenewed = err != nil; t.unrenewed {
				n.log.Warn("the alerts of a receiver could not be renewed", "receiver", to.Name, "err", err)
			}
		}
	}
}
