package config

import (
	"strings"
	"testing"
)

// withCommands has each key that holds a command. The arguments are hush1 to hush7.
const withCommands = `
keys: {k: {algorithm: hmac-sha256, secret: c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2U=}}
publish:
  script: {type: exec, command: [/bin/a, hush1]}
  file: {type: zonefile, path: /z, reload: [/bin/b, hush2]}
  ns: {type: nsupdate, command: [/bin/c, hush3], servers: 192.0.2.53, key: k}
notify: [{type: command, command: [/bin/d, hush4]}]
checks:
  idle: {type: exec, command: [/bin/e, hush5]}
services:
  a.example.org:
    endpoints: [192.0.2.1]
    publish: script
    checks: [{type: exec, command: [/bin/f, -p, hush6]}, {type: exec, command: [/bin/f, -p, hush7]}]
`

func TestChangedArgumentIsNoticedButNotShown(t *testing.T) {
	old := parse(t, withCommands)
	for argument, key := range map[string]string{
		"hush1": "publish.script.command", "hush2": "publish.file.reload", "hush3": "publish.ns.command",
		"hush4": "notify.command.command", "hush5": "checks.idle.command", "hush6": "command", "hush7": "command",
	} {
		next := parse(t, strings.Replace(withCommands, argument, "hush0", 1))
		got := old.Diff(next).Text()
		if strings.Contains(got, "hush") || !strings.Contains(got, "~ "+key+": ") || strings.Count(got, "(the secret differs)") != 1 {
			t.Errorf("%s: got\n%s", argument, got)
		}
		if keys := old.ChangedKeys(next, 10); len(keys) != 1 {
			t.Errorf("%s: the changed keys are %q", argument, keys)
		}
	}
	if d := old.Diff(parse(t, withCommands)); !d.IsEqual() {
		t.Errorf("equal commands differ:\n%s", d.Text())
	}
}

func TestHiddenArgumentsAreRefused(t *testing.T) {
	shown := parse(t, withCommands).Effective()
	if strings.Contains(string(shown), "hush") || !strings.Contains(string(shown), "[/bin/f, '***']") {
		t.Errorf("the effective configuration is\n%s", shown)
	}
	_, err := Parse("rota.yaml", shown, options(nil))
	if err == nil || strings.Count(err.Error(), "write the real arguments") != 7 {
		t.Errorf("got %v, want an error for each command", err)
	}
	parse(t, strings.ReplaceAll(withCommands, "hush", "a***")) // only the whole argument stands for a secret
}

// Other nodes and stored verdicts know a check by its name and its id, so hiding must not change them.
func TestArgumentsStayInNamesAndIDs(t *testing.T) {
	e := parse(t, withCommands).Services.Services()[0].Endpoints[0]
	for i, argument := range []string{"hush6", "hush7"} {
		u := e.Checks[i]
		wantID := `exec://192.0.2.1#command="/bin/f"&command="-p"&command="` + argument + `"`
		if id := e.Target(u).ID; string(id) != wantID || u.Check.Name != "exec /bin/f -p "+argument {
			t.Errorf("the check %q has the id %s", u.Check.Name, id)
		}
		if got := u.Check.ShownName(); got != "exec /bin/f ***" {
			t.Errorf("the name is shown as %q", got)
		}
	}
}

func TestErrorsHideArguments(t *testing.T) {
	for check, want := range map[string]string{
		`{type: exec, command: [/bin/a, -p, "]hush", 'hush]'], fal: 1}`:        "command: [/bin/a, ***], fal: 1}",
		`{"type": "exec", "command": ["/bin/a", "hush"], "fal": 1}`:            `["/bin/a", ***], "fal": 1}`,
		`{type: exec, command: [/bin/a, hush], interval: 1s, timeout: 2s}`:     `check "exec /bin/a ***"`,
		`{type: exec, command: ["/bin/a -p hush"]}`:                            `"/bin/a ***" holds a space`,
		`{type: exec, command: /bin/a -p hush}`:                                "command: /bin/a ***",
		`{type: exec, command: [/bin/a, -p, hush}`:                             "command: [/bin/a, ***",
		"{type: exec, command: [/bin/a,\n  hush],\n  fal: 1}":                  "fal",
		"\n  command:\n    - /bin/a\n    - hush\n  fal: 1\n  type: exec":       "fal: 1",
		"\n  command: # why\n  - /bin/a\n\n  - hush\n  fal: 1\n  type: exec":   "fal: 1",
		"\n  type: exec\n  command: [/bin/a]\n  interval: 1s\n  fal: 1":        "interval: 1s",
		"\n  type: exec\n  command: [/bin/a] # what it does\n  fal: 1":         "[/bin/a] # what it does",
		"\n  type: exec\n  command:\n  - /bin/a\n  interval: 1s\n  fal: 1 # a": "interval: 1s",
	} {
		_, err := Parse("rota.yaml", []byte(with("endpoints: [192.0.2.1]\ncheck: "+check)), options(nil))
		if err == nil || strings.Contains(err.Error(), "hush") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v\nwant %s", check, err, want)
		}
	}
}
