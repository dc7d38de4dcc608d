package config

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

const splitPath = "/etc/rota/rota.yaml"

func TestSplitNodeKeys(t *testing.T) {
	const (
		zones   = "zones: {a.test: {ns: [n.b]}}"
		include = "include: [\"node.yaml\"]\n"
		raft    = "cluster:\n  election: \"raft\"\n"
		listen  = raft + "dns:\n  listen: \"192.0.2.1:53\"\n"
	)
	for name, c := range map[string]struct {
		text, shared, own string
		files             tree
	}{
		"nothing to move": {text: "services: {}", shared: "services: {}\n" + include, own: raft},
		"block": {
			text:   "# mine\ndns:\n  listen: 192.0.2.1:53 # here\n\n  # our zones\n  " + zones + "\n",
			shared: "# mine\ndns:\n\n  # our zones\n  " + zones + "\n" + include, own: listen,
		},
		"list without indent": {
			text:   "dns:\n  listen:\n  - 192.0.2.1:53\n  # and\n  - '[2001:db8::1]:53'\n  " + zones + "\n",
			shared: "dns:\n  " + zones + "\n" + include, own: raft + "dns:\n  listen: [\"192.0.2.1:53\", \"[2001:db8::1]:53\"]\n",
		},
		"first in braces": {text: "dns: {listen: ['192.0.2.1:53'], " + zones + "}\n", shared: "dns: {" + zones + "}\n" + include, own: listen},
		"last in braces":  {text: "dns: {_ä: ö, " + zones + ", listen: \"192.0.2.1:53\"}\n", shared: "dns: {_ä: ö, " + zones + "}\n" + include, own: listen},
		"emptied maps": {
			text:   "node:\n  name: ams\n  site: eu\ncluster: {election: singleton}\napi: {listen: ''}\nservices: {}\n",
			shared: "services: {}\n" + include, own: "node:\n  name: \"ams\"\n  site: \"eu\"\n" + raft + "api:\n  listen: \"\"\n",
		},
		"JSON": {
			text:   `{"node": {"name": "ams", "sandbox": "off"}, "services": {}}`,
			shared: `{"include": ["node.yaml"],"node": {"sandbox": "off"}, "services": {}}`, own: "node:\n  name: \"ams\"\n" + raft,
		},
		"other includes": {
			text: "include: a.yaml\nservices: {}\n", files: tree{"/etc/rota/a.yaml": "cluster: {election: raft}\n"},
			shared: "services: {}\ninclude: [\"a.yaml\",\"node.yaml\"]\n",
		},
		"done before": {
			text: "dns: {" + zones + "}\n" + include, files: tree{"/etc/rota/node.yaml": listen},
			shared: "dns: {" + zones + "}\n" + include, own: listen,
		},
	} {
		shared, own, err := SplitNodeKeys(splitPath, []byte(c.text), Options{filesystem: c.files})
		if _, keys, _ := strings.Cut(string(own.Text()), "\n"); err != nil || string(shared) != c.shared || keys != c.own {
			t.Errorf("%s: %v\n%s---\n%s", name, err, shared, keys)
		}
	}
}

func TestSplitNodeKeysRefuses(t *testing.T) {
	files := tree{"/etc/rota/a.yaml": "node: {name: ams}\n", "/etc/rota/node.yaml": "cluster: {election: raft}\n"}
	for text, want := range map[string]string{
		"include: a.yaml\n":                        "a.yaml:1:14: node.name belongs to this node alone",
		"include: node.yaml\nnode: {site: eu}\n":   "rota.yaml:2:14: node.site belongs to this node alone",
		"_n: &n {name: ams}\nnode: *n\n":           "cannot edit node.name",
		"node: {name: &n ams}\n_also: *n\n":        "cannot edit node.name",
		"// mine\n{\"node\": {\"name\": \"a\"}}\n": "cannot edit node.name",
	} {
		if _, _, err := SplitNodeKeys(splitPath, []byte(text), Options{filesystem: files}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestNodeKeysForOthers(t *testing.T) {
	others := NodeKeys{
		KeyName: {"ams"}, "node.site": {"eu"}, "node.data_dir": {"/d"}, KeyElection: {Raft}, KeyAdvertise: {"192.0.2.1:7000"}, KeyClusterListen: {":7000"},
		KeyDNSListen: {"192.0.2.1:53", "[2001:db8::1]:53", "127.0.0.1:5353"}, keyAPIListen: {"10.0.0.1:8080"},
	}.ForOthers()
	own, err := others.At(func() (_, _ netip.Addr, _ error) {
		return netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("192.0.2.2"), nil
	})
	const want = `cluster:
  election: "raft"
  listen: ":7000"
dns:
  listen: ["[2001:db8::2]:53", "192.0.2.2:53", "127.0.0.1:5353"]
api:
  listen: "127.0.0.1:8080"
`
	if _, got, _ := strings.Cut(string(own.Text()), "\n"); err != nil || got != want {
		t.Errorf("%v\n%s", err, got)
	}
	own, err = others.At(func() (_, none netip.Addr, _ error) { return netip.MustParseAddr("192.0.2.2"), none, nil })
	if got := own[KeyDNSListen]; err != nil || !slices.Equal(got, []string{"192.0.2.2:53", "127.0.0.1:5353"}) {
		t.Errorf("with one family: %v, %v", got, err)
	}
}

// A secret that only the node's own file names stays on its machine.
func TestSharedFiles(t *testing.T) {
	token := func(name string) string {
		return "api: {tokens: [{name: " + name + ", role: admin, token: {file: " + name + "}}]}\n"
	}
	files := tree{"/etc/rota/node.yaml": token("own"), "/etc/rota/own": strings.Repeat("a", 32), "/etc/rota/all": strings.Repeat("b", 32)}
	got, err := SharedFiles(splitPath, []byte("include: node.yaml\nservices: {}\n"+token("all")), NodeKeys{KeyElection: {Raft}}, Options{filesystem: files, HostName: "ams"})
	if err != nil || !slices.Equal(got, []string{splitPath, "/etc/rota/all"}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestSharedFilesHaveEmptyFoldersAndNeedNoNodeFile(t *testing.T) {
	got, err := SharedFiles(splitPath, []byte("include: [conf.d/*.yaml, node.yaml]\nservices: {}\n"), NodeKeys{KeyElection: {Raft}}, Options{filesystem: tree{}, HostName: "ams"})
	if err != nil || !slices.Equal(got, []string{splitPath, "/etc/rota/conf.d"}) {
		t.Errorf("%v, %v", got, err)
	}
}
