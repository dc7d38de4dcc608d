package scenario

import (
	"strings"
	"testing"
)

func TestTwoVotersWriteAlone(t *testing.T) {
	text := strings.ReplaceAll(threeSites, "[dns, bind]", "bind")
	two := Facts{Nodes: []Node{{Name: "n1", Site: "ams"}, {Name: "n2", Site: "fra"}}}
	three := Facts{Nodes: []Node{{Name: "n1", Site: "ams"}, {Name: "n2", Site: "ams"}, {Name: "n3", Site: "fra"}}}
	for _, tt := range []struct {
		facts       Facts
		story, want string
	}{
		{facts: two, story: "down site:ams; 25s", want: "2"},
		{facts: two, story: "down site:fra; 25s", want: "1"},
		{facts: two, story: "down site:ams; 25s; up site:ams; 20s", want: "2"},
		{facts: two, story: "down site:ams; 25s; up site:ams; 2m", want: "12"},
		{facts: two, story: "down node:n1 192.0.2.1; 25s; up 192.0.2.1; 2m", want: "12"},
		{facts: two, story: "refuse publisher:bind; down site:ams; 1m", want: "1!2"},
		{facts: two, story: "refuse publisher:bind; down site:ams; 1m; up publisher:bind; 1m", want: "2"},
		{facts: three, story: "down site:ams; 1m", want: "1!2"},
	} {
		o := begin(t, text, tt.facts, Latest)
		if err := play(o, tt.story); err != nil || answers(o) != tt.want {
			t.Errorf("%s: clients get %s, want %s; error: %v", tt.story, answers(o), tt.want, err)
		}
	}
}
