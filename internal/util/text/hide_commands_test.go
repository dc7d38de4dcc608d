package text

import (
	"cmp"
	"strings"
	"testing"
)

func TestHideArguments(t *testing.T) {
	for text, want := range map[string]string{
		// Ids of targets.
		`exec://192.0.2.1#command="db"&command="-p"&command="a \"b"&fall="1" is down`: `exec://192.0.2.1#command="db"&command="***"&fall="1" is down`,

		// Stored sentences.
		"removed: down by 1 of 1 (exec /bin/db -H {} -p hush: exit 2: CRITICAL)": "removed: down by 1 of 1 (exec /bin/db ***: exit 2: CRITICAL)",
		"down: check exec db -p hu: sh: command: not done within 3s":             "down: check exec db ***: command: not done within 3s",
		"down by 1 of 1 (exec db -p hush at 192.0.2.9: exit 2)":                  "down by 1 of 1 (exec db *** at 192.0.2.9: exit 2)",
		"up by 1 of 1 (exec db -p hu)sh)":                                        "up by 1 of 1 (exec db ***)",
		"up by 1 of 1 (exec db -p hus…).\nNext line":                             "up by 1 of 1 (exec db ***).\nNext line",
		"192.0.2.1 failed the check exec db -p hush (exit 2: CRITICAL)":          "192.0.2.1 failed the check exec db *** (exit 2: CRITICAL)",
		"192.0.2.1 failed the check exec db -p hush":                             "192.0.2.1 failed the check exec db ***",
		"up; exec db -p hush says down, but is on trial":                         "up; exec db *** says down, but is on trial",
		"the check exec db -p hush is on trial":                                  "the check exec db *** is on trial",
		"exec db -p hush, which only observes, says down: exit 2":                "exec db ***, which only observes, says down: exit 2",
		"as no endpoint has passed it yet: exec true, exec db hush, exec b hush": "as no endpoint has passed it yet: exec true, exec db ***",
		"a (exec db hush: exit 2); b (exec sh -c exec db hush: exit 1)":          "a (exec db ***: exit 2); b (exec sh ***: exit 1)",
	} {
		if got := Hide(text); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
		if again := Hide(want); again != want {
			t.Errorf("%s is hidden again as %s", want, again)
		}
	}
}

func TestTextWithoutArgumentsStays(t *testing.T) {
	for _, text := range []string{
		`exec://192.0.2.1#command="true"&interval="1s"`,
		"down by 1 of 1 (exec false: exit 1), so it is out",
		"up by 1 of 1 (exec true at 192.0.2.9)",
		"192.0.2.1 failed the check exec false (exit 1)",
		"up; exec false says down, but is on trial",
		"rota runs the check exec true every 10s",
		"192.0.2.1  exec true  exec  up",
		"run `docker exec rota rota login` (kubectl exec rota-0 -- rota login)",
		"a check of type exec is written as a map",
	} {
		if got := Hide(text); got != text {
			t.Errorf("%s\nis shown as %s", text, got)
		}
	}
}

func TestHideArgumentsIn(t *testing.T) {
	argv := []string{"/bin/db", "-u", "sesame", "sesame-seed", "--password=orchid", "db://me:tulips@{}/a", "-pdaisies"}
	const output = "/bin/db: -u sesame-seed, daisies, orchid and db://me:tulips@192.0.2.1/a are refused"
	const want = "/bin/db: -u ***, ***, *** and ***192.0.2.1/a are refused"
	if got := HideArgumentsIn(output, argv); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPathsStayInTheOutputOfACommand(t *testing.T) {
	for _, c := range []struct{ argument, output, want string }{
		{"/usr/lib/nagios/plugins/check_db", "/usr/lib/nagios/plugins/check_db: not found", ""},
		{"--key=/etc/bind/rndc.key", "cannot open /etc/bind/rndc.key", ""},
		{"/hooks/T0/sesame", "GET /hooks/T0/sesame: 404", "GET ***: 404"},
		{"http://{}/run/sesame", "GET 192.0.2.1/run/sesame: 404", "GET 192.0.2.1***: 404"},
		{"/usr/bin/db -psesame", "/usr/bin/db -psesame: failed", "***: failed"},
		{"/run/db?password=sesame", "no socket /run/db?password=sesame", "no socket ***"},
	} {
		want := cmp.Or(c.want, c.output)
		if got := HideArgumentsIn(c.output, []string{"/bin/sh", c.argument}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestProgramAfterEnvStaysInTheOutput(t *testing.T) {
	const output = "check_db: sesame and orchid"
	for command, want := range map[string]string{
		"env|check_db|sesame|orchid":               "check_db: *** and ***",
		"/usr/bin/env|A=sesame|B=|check_db|orchid": "check_db: *** and ***",
		"env|A=sesame|check_db|-p|orchid|check_db": "***: *** and ***", // an argument has the same text
		"env|-u|sesame|check_db|orchid":            "***: *** and ***",
		"env|--unset=sesame|check_db|orchid":       "***: *** and ***",
		"env|A=sesame|--|check_db|orchid":          "***: *** and ***",
		"env|check_db: sesame and orchid":          "***",
		"env|A=sesame|B=orchid":                    "check_db: *** and ***",
		"/usr/bin/printenv|check_db|sesame|orchid": "***: *** and ***",
	} {
		if got := HideArgumentsIn(output, strings.Split(command, "|")); got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}
