package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
)

// A node reports that it lacks events as long as another node has had newer ones for a while. If its own disk is the
// cause, the text does not blame the network.
func TestNodeThatLacksEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o otherNodes
		members := []cluster.Member{{ID: "a", Name: "ams"}, {ID: "b", Name: "fra", Self: true}}
		for range 2 {
			o.record(t.Context(), "a", &health{Leader: "ams", Event: 20}, nil)
			time.Sleep(staleAfter)
		}
		o.record(t.Context(), "a", &health{Leader: "ams", Event: 20}, nil)
		for _, c := range []struct {
			s    cluster.Status
			want string
		}{
			{cluster.Status{NodeStatus: rota.NodeStatus{Applied: 15}}, "large packets"},
			{cluster.Status{NodeStatus: rota.NodeStatus{Applied: 15}, Unwritten: true}, "its event log cannot be written"},
			{cluster.Status{NodeStatus: rota.NodeStatus{Applied: 20}}, ""},
		} {
			if text := strings.Join(rota.TroubleTexts(o.missingEvents(c.s, members)), ""); !strings.Contains(text, c.want) || c.want == "" && text != "" {
				t.Errorf("at event %d, unwritten: %v: %q, want %q", c.s.Applied, c.s.Unwritten, text, c.want)
			}
		}
	})
}

func TestKindsOfTroublesReachOtherNodes(t *testing.T) {
	f := &fleet{t: t, more: func(int) string { return oneService }, troubles: []rota.Trouble{
		{Kind: rota.TroubleAbstains, Cause: "it has no route"},
		{Kind: rota.TroubleUndecided, Cause: "in other words"},
		{Kind: "fan", Subject: "left", Cause: "it has stopped", Advice: "replace it"},
	}}
	reply, err := json.Marshal(f.grow().health())
	if err != nil {
		t.Fatal(err)
	}
	const fan = "it has stopped: replace it"
	for reply, want := range map[string][]rota.Trouble{
		string(reply):                    {{Kind: rota.TroubleUndecided, Node: "ams", Cause: "in other words"}, {Kind: "fan", Node: "ams", Subject: "left", Cause: fan}},
		`{"trouble":["without a kind"]}`: {{Node: "ams", Cause: "without a kind"}},
	} {
		var said health
		if err := json.Unmarshal([]byte(reply), &said); err != nil {
			t.Fatal(err)
		}
		var o otherNodes
		o.record(t.Context(), "a", &said, nil)
		if got := o.trouble([]cluster.Member{{ID: "a", Name: "ams"}}, nil); !slices.Equal(got, want) {
			t.Errorf("%s\ngives %#v", reply, got)
		}
	}
}

// A node counts as removed only if a member says so. Such a member does not count as silent.
func TestRefusedByOtherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []cluster.Member{{ID: "a", Name: "ams"}, {ID: "b", Name: "fra", Self: true}}
		refusal := func(text string) error {
			return NoAnswerError(fmt.Errorf("call ams: %w", &link.Refusal{Reason: link.NotAllowed, Text: text}))
		}
		for _, c := range []struct {
			err     error
			removed bool
			says    string
		}{
			{refusal("refused by node ams: node fra was removed from the cluster: let it join again"), true, ""},
			{refusal("refused by node ams: the certificate of fra belongs to a node that was removed from the cluster: give this node a new key"), true, ""},
			{refusal("node ams was removed from the cluster: let it join again"), false, "ams does not answer"},
			{refusal("refused by node ams: too many connections"), false, "ams does not answer"},
			{refusal("refused by node ams: node fra calls for cluster x, this is cluster y"), false, "ams does not answer"},
			{NoAnswerError(errors.New("connection refused")), false, "ams does not answer"},
		} {
			var o otherNodes
			o.record(t.Context(), "a", nil, c.err)
			time.Sleep(silentAfter + time.Second)
			o.record(t.Context(), "a", nil, c.err)
			if text := strings.Trim(fmt.Sprint(o.trouble(members, nil)), "[]"); !strings.HasPrefix(text, c.says) || c.says == "" && text != "" || o.anySaysRemoved(members) != c.removed {
				t.Errorf("%v: %q, removed: %v", c.err, text, o.anySaysRemoved(members))
			}
			if o.anySaysRemoved(members[1:]) {
				t.Errorf("%v: the answer of a former member counts", c.err)
			}
		}
	})
}

// If no majority of the voters can store an order, it is refused at once.
func TestMajorityOfFullDisks(t *testing.T) {
	members := []cluster.Member{{ID: "a", Name: "ams", Voter: true, Leader: true, Self: true}, {ID: "b", Name: "fra", Voter: true}, {ID: "c", Name: "sto", Voter: true}}
	var o otherNodes
	for i, id := range []string{"b", "c"} {
		o.record(t.Context(), id, &health{Unwritten: true}, nil)
		if why := o.whyLogsFull(cluster.Status{NodeStatus: rota.NodeStatus{Leader: "ams"}}, members); (why != "") != (i == 1) || i == 1 && !strings.Contains(why, "fra, sto") {
			t.Errorf("%d of 3 disks are full: %q", i+1, why)
		}
	}
}

// If several nodes start with --bootstrap, the first one creates the cluster, and the others end. `rota cluster verify` there says what is missing.
func TestVerifyNamesMissingNodes(t *testing.T) {
	a, b := cluster.Member{ID: "1", Name: "ams", Voter: true}, cluster.Member{ID: "2", Name: "fra", Voter: true}
	for _, c := range []struct {
		named   []string
		members []cluster.Member
		want    string
	}{
		{[]string{"ams", "fra", "sto"}, []cluster.Member{a}, "ams is the only node of this cluster, but cluster.nodes names fra and sto, too: start rota there without --bootstrap"},
		{[]string{"ams", "fra", "sto"}, []cluster.Member{a, b}, ""},
		{[]string{"ams"}, []cluster.Member{a}, ""},
		{nil, []cluster.Member{a}, ""},
	} {
		if got := namedButMissing(c.named, c.members); got != c.want || strings.Contains(got, "%!") {
			t.Errorf("%v of %v: %q, want %q", c.members, c.named, got, c.want)
		}
	}
}
