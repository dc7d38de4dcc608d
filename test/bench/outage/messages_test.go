//go:build linux

package outage

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// longOutage is how many seconds clients may lose without a message.
	longOutage = 60
	// messageDue covers the time to notice a failure, the patience for a failover, and the receiver's `wait`.
	messageDue = 3 * time.Minute
)

// message is what a receiver with the default settings got.
type message struct {
	Title    string
	Node     string
	Problems []struct{ Services []string }

	site string
	at   time.Time
}

func (m message) namesAService() bool {
	return slices.ContainsFunc(m.Problems, func(p struct{ Services []string }) bool { return len(p.Services) > 0 })
}

// inbox collects the messages of all nodes of a lab.
type inbox struct {
	mu       sync.Mutex // guards messages
	messages []message
}

// startReceiver starts a webhook for a node, on the loopback address of its site, and returns its URL.
func (l *lab) startReceiver(site string) (url string) {
	web := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		m := message{site: site, at: time.Now()}
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			return // the node was killed while it sent the message
		}
		l.inbox.mu.Lock()
		defer l.inbox.mu.Unlock()
		l.inbox.messages = append(l.inbox.messages, m)
	})}
	l.places[site].Within(func() {
		socket, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			l.b.Fatal(err)
		}
		url = "http://" + socket.Addr().String()
		go web.Serve(socket)
	})
	l.b.Cleanup(func() { web.Close() })
	return url
}

// told returns the messages since the outage began. Those of a lost site would not reach a real receiver, so they count
// only if a firewall merely blocks the incoming connections.
func (l *lab) told() []message {
	l.inbox.mu.Lock()
	defer l.inbox.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.inbox.messages), func(m message) bool {
		wouldArrive := l.reached(m.site) || l.loss == firewall
		return m.at.Before(l.began) || !wouldArrive
	})
}

// mustBeTold reports whether the outage has cost clients more than a minute, or leaves them at a standby.
func (l *lab) mustBeTold() bool {
	lostLong := slices.ContainsFunc(l.reachedOf(l.rota), func(s *server) bool { return l.seconds(s) > longOutage })
	atStandby := slices.ContainsFunc(l.pools, func(p pool) bool {
		hasStandby := slices.ContainsFunc(p.hosts, func(h host) bool { return h.standby })
		mainServes := slices.ContainsFunc(p.hosts, func(h host) bool { return !h.standby && l.serves(h) })
		return hasStandby && !mainServes
	})
	return lostLong || atStandby
}

// judgeMessages prints the messages of all outages, and returns the outages of which nobody was told.
func judgeMessages(labs []*lab) (silent []string) {
	fmt.Print("\nmessages to a receiver with the default settings\n")
	for _, l := range labs {
		isSilent := func() bool { return l.mustBeTold() && !slices.ContainsFunc(l.told(), message.namesAService) }
		for isSilent() && time.Since(l.began) < messageDue {
			time.Sleep(time.Second)
		}
		if isSilent() {
			silent = append(silent, l.name+": no message names a service")
		}
		fmt.Printf("%s (must be told: %t)\n", l.name, l.mustBeTold())
		for _, m := range l.told() {
			fmt.Printf("%6.0f s  %s: %s\n", m.at.Sub(l.began).Seconds(), m.Node, m.Title)
		}
	}
	return silent
}
