package node

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
)

const (
	strictNamesFile = "strict-names.json"

	// strictRestartWithin is the longest stop after which a node goes on answering for strict names. It is enough for a
	// restart of rota, but hardly for another node to notice the stop and for a person to fail over there.
	strictRestartWithin = 15 * time.Second
)

// strictNamesAtStop is what a node without a leader passes on to its next process. That process knows as much as the
// stopped one did, and could not catch up with anybody, so SERVFAIL would only cause an outage.
//
// A node that has a leader passes on nothing: its stop may be part of the main server's reboot, which can make the other
// nodes fail over.
type strictNamesAtStop struct {
	Stopped  time.Time   `json:"stopped"`
	Answered []rota.Name `json:"answered"`
}

// answeredBeforeRestart returns the strict names that the last process has passed on, if it has only just stopped.
func (k *strictNames) answeredBeforeRestart() []rota.Name {
	var last strictNamesAtStop
	if err := lifecycle.ReadJSON(k.path, &last); err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			k.log.Warn("cannot read which strict names this node answered before its restart", "file", k.path, "err", err)
		}
		return nil
	}
	downtime := k.started.Sub(last.Stopped)
	clockWasSetBack := downtime < 0
	if clockWasSetBack || downtime > strictRestartWithin {
		return nil
	}
	return last.Answered
}

// forgetLastStop keeps the file from counting for a later process, because this process may find a leader or be killed.
func (k *strictNames) forgetLastStop() {
	_ = os.Remove(k.path) // there is usually no file, and a disk that cannot be written is reported elsewhere
}

// passOnAtStop stores the strict names that the name server answers, unless the node has a leader.
func (k *strictNames) passOnAtStop() {
	if k.states.events.Status().Leader != "" {
		return
	}
	stop := strictNamesAtStop{Stopped: time.Now()}
	doubts := k.doubts.Load()
	for s := range k.states.answered().ServiceList().Like(nameserver.IsStrict) {
		if !doubts.Concern(s) {
			stop.Answered = append(stop.Answered, s.Name)
		}
	}
	if len(stop.Answered) == 0 {
		return
	}
	if err := lifecycle.WriteJSON(k.path, stop); err != nil {
		k.log.Warn("cannot store which strict names this node answers, so they will get SERVFAIL after a restart",
			"file", k.path, "err", err)
	}
}
