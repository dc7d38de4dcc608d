package nodes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/promises"
)

// The names of a story.
const (
	storyWWW      = "www." + nodetest.Zone
	storySpare    = "spare." + nodetest.Zone
	storyBoth     = "both." + nodetest.Zone
	storyStrict   = "strict." + nodetest.Zone
	storyDatabase = "db." + nodetest.Zone
)

// storyService is a name on the two servers, with the default timing.
type storyService struct {
	name    string
	plan    promises.Plan
	standby string // more keys of the second endpoint
	keys    string // more keys of the service
}

const storyCheck = "check: {type: http}"

var (
	webServices = []storyService{
		{storyWWW, promises.MainFirst, "priority: 2", storyCheck},
		{storySpare, promises.MainFirst, "weight: 0", storyCheck},
		{storyBoth, promises.BothActive, "priority: 1", storyCheck},
	}
	databaseServices = []storyService{
		{storyStrict, promises.Strict, "priority: 2", storyCheck + ", policy: {failback: strict}"},
		{storyDatabase, promises.Database, "priority: 1", "check: {type: http, path: " + primaryPath + "}, policy: {expect_up: 1}"},
	}
)

// mainWebServer selects what a person drains. rota would refuse to drain the primary of the database.
const mainWebServer = "label:web=main"

// definition returns the service's line in the block services.
func (s storyService) definition() string {
	main := fmt.Sprintf("{address: %s, labels: {web: main}}", routineMain)
	if s.plan == promises.Database {
		main = routineMain
	}
	standby := fmt.Sprintf("{address: %s, %s}", routineStandby, s.standby)
	return fmt.Sprintf("  %s: {endpoints: [%s, %s], %s, publish: bind}\n", s.name, main, standby, s.keys)
}

func manyServices() (all []storyService) {
	for i := range 60 {
		all = append(all, storyService{fmt.Sprintf("w%02d.%s", i+1, nodetest.Zone), promises.MainFirst, "priority: 2", storyCheck})
	}
	return all
}

const (
	primaryPath    = "/primary"
	promotionAfter = 10 * time.Second
)

func (w *storyWorld) isReplicaAskedForPrimary(server string, request []byte) bool {
	return strings.HasPrefix(string(request), "GET "+primaryPath) && w.is(server, promises.Replica)
}

// followDatabase promotes a working replica when the primary has been dead for some time, as Patroni would. The former
// primary returns as the replica. The caller holds recordMu.
func (w *storyWorld) followDatabase() {
	primary, replica := w.main, w.standby
	if w.states[partState{primary, promises.Replica}] {
		primary, replica = replica, primary
	}
	isDead := func(server string) bool {
		return slices.ContainsFunc([]promises.State{promises.ApplicationDown, promises.MachineDown, promises.LineDown},
			func(s promises.State) bool { return w.states[partState{server, s}] })
	}
	isNeeded := isDead(primary) && !isDead(replica)
	switch {
	case isNeeded && w.promote == nil:
		w.promote = time.AfterFunc(promotionAfter, func() {
			w.set(primary, promises.Replica, true)
			w.set(replica, promises.Replica, false)
		})
	case !isNeeded && w.promote != nil:
		w.promote.Stop()
		w.promote = nil
	}
}
