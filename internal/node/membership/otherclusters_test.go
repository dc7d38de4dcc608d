package membership

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Of two clusters exactly one gives way, whichever node decides.
func TestYields(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	for _, c := range []struct {
		name       string
		gives, has clusterRank
	}{
		{"recovered less often", clusterRank{Members: []string{"a", "b"}, Voters: 2}, clusterRank{Members: []string{"c"}, Voters: 1, Made: at(1), Recoveries: 1}},
		{"fewer voters", clusterRank{Members: []string{"a"}, Voters: 1, Made: at(1)}, clusterRank{Members: []string{"b", "c", "d"}, Voters: 3}},
		{"younger", clusterRank{Members: []string{"a"}, Voters: 1, Made: at(2)}, clusterRank{Members: []string{"b"}, Voters: 1, Made: at(1)}},
		{"the other is of a release that noted no time", clusterRank{Members: []string{"a"}, Voters: 1, Made: at(2)}, clusterRank{Members: []string{"b"}, Voters: 1}},
		{"all alike", clusterRank{Members: []string{"b"}, Voters: 1}, clusterRank{Members: []string{"a"}, Voters: 1}},
	} {
		if !yields(&c.gives, &c.has) || yields(&c.has, &c.gives) {
			t.Errorf("%s: %v and %v", c.name, yields(&c.gives, &c.has), yields(&c.has, &c.gives))
		}
	}
}

// Which nodes belong to another cluster with the same id.
func TestIsOtherCluster(t *testing.T) {
	me := description{ID: "me", Standing: &clusterRank{Members: []string{"me", "friend"}, Voters: 2, Recoveries: 1}}
	st, err := new(state.State).Apply(state.Event{Kind: state.EventNodes, Index: 1, At: time.Unix(1, 0), Nodes: []state.Node{
		{ID: "me", Name: "me"}, {ID: "gone", Name: "gone"}, {ID: "removed", Gone: true},
	}})
	if err != nil {
		t.Fatal(err)
	}
	st = st.AfterRecovery("me", 0)
	for name, c := range map[string]struct {
		other   description
		leading bool
		want    bool
	}{
		"a member":                              {description{ID: "friend", Standing: me.Standing}, false, false},
		"one that waits":                        {description{ID: "new", Standing: &clusterRank{}}, false, false},
		"of a release that does not say":        {description{ID: "new"}, false, false},
		"neither knows the other":               {description{ID: "x", Standing: &clusterRank{Members: []string{"x"}, Voters: 1, Recoveries: 1}}, true, true},
		"given up, and knows this one":          {description{ID: "gone", Standing: &clusterRank{Members: []string{"gone", "me"}, Voters: 2}}, false, true},
		"removed, and has not heard of it":      {description{ID: "gone", Standing: &clusterRank{Members: []string{"friend", "gone"}, Voters: 2, Recoveries: 1}}, false, false},
		"removed, whatever it says":             {description{ID: "removed", Standing: &clusterRank{Members: []string{"removed"}, Voters: 9, Recoveries: 99}}, true, false},
		"given up, and recovered by itself too": {description{ID: "gone", Standing: &clusterRank{Members: []string{"gone"}, Voters: 1, Recoveries: 1}}, true, true},
	} {
		c.other.Status.Leading = c.leading
		if got := isOtherCluster(me, c.other, st); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A node does not take itself for another cluster if cluster.join has its host name.
func TestJoinBesideMembers(t *testing.T) {
	t.Parallel()
	var f *fleet
	f = &fleet{t: t, more: func(i int) string {
		port := f.members[i].port
		return oneService + fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\", join: [\"localhost:%d\", \"127.0.0.1:%d\", \"127.0.0.1:1\"]}\n", port, port, port)
	}}
	m := f.add()
	if _, err := Bootstrap(t.Context(), m.config(), quiet); err != nil {
		t.Fatal(err)
	}
	m.start()
	for _, at := range m.Others.unknownJoinAddresses(t.Context()) {
		if strings.HasSuffix(at, fmt.Sprint(":", m.port)) && !strings.HasPrefix(at, "[::1]") {
			t.Errorf("it would ask itself at %s", at)
		}
	}
}

// If one node knows another cluster that has precedence, all nodes of its cluster stop writing: any of them may lead
// next.
func TestAllNodesKnowTheOtherCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 2, func(int) string { return oneService })
	if err := f.members[0].net.otherClusters.keep([]otherCluster{{At: "127.0.0.1:1", ID: "other", Name: "other", Yields: true}}); err != nil {
		t.Fatal(err)
	}
	f.await("the other node knows it", func() bool { return f.members[1].Others.WhyYields() != "" })
}
