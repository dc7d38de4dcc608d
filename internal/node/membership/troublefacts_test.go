package membership

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// The reason arrives whether or not the text quotes it. It is sent only once, because the health must stay small.
func TestFactsOfTroublesReachOtherNodes(t *testing.T) {
	facts := rota.TroubleFacts{Publisher: "bind", Reason: "the key “a” is unknown", Command: "rota thaw", Ends: true}
	for _, cause := range []string{"“bind” fails: " + facts.Reason + "; so it is", "in other words"} {
		sent := rota.Trouble{Kind: "leader_cannot_write", Node: "ams", Subject: "bind", Cause: cause, Facts: facts}
		var h, received health
		h.Trouble, h.Kinds = troublesToSend([]rota.Trouble{sent})
		reply, err := json.Marshal(h)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(reply, &received); err != nil {
			t.Fatal(err)
		}
		if got := receivedTroubles("ams", received.Trouble, received.Kinds); got[0] != sent {
			t.Errorf("%s\ngives %#v", reply, got)
		}
		if strings.Count(string(reply), facts.Reason) != 1 {
			t.Errorf("want the reason once in %s", reply)
		}
	}
}

func TestReasonOutsideTheTextIsIgnored(t *testing.T) {
	for _, at := range [][2]int{{-1, 2}, {3, 2}, {2, 5}} {
		if got := (troubleKind{ReasonAt: at}).trouble("text"); got.Facts.Reason != "" {
			t.Errorf("%v gives %#v", at, got)
		}
	}
}
