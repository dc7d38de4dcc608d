package tsigkey

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// keyTexts are key files and the key that is in force in them, or why there is none.
var keyTexts = []struct {
	name, text, want string // want: name, algorithm and secret
	bind             bool   // BIND's named-checkconf accepts the file
	trouble          string
}{
	{"as tsig-keygen writes it", "key \"ddns\" {\n\talgorithm hmac-sha256;\n\tsecret \"bmV3\";\n};\n", "ddns hmac-sha256 bmV3", true, ""},
	{"the other order, in capitals", "KEY ddns { Secret bmV3; ALGORITHM HMAC-SHA512; };", "ddns hmac-sha512 bmV3", true, ""},
	{"an old algorithm after //", "key d { algorithm hmac-sha512;\n// algorithm hmac-sha256;\nsecret \"bmV3\"; };", "d hmac-sha512 bmV3", true, ""},
	{"an old secret after #", "key d { algorithm hmac-sha512; secret \"bmV3\"; # secret \"b2xk\";\n};", "d hmac-sha512 bmV3", true, ""},
	{"an old secret in /* */", "key d { algorithm hmac-sha512; /* secret \"b2xk\";\n}; */ secret \"bmV3\"; };", "d hmac-sha512 bmV3", true, ""},
	{"an old key after //", "// key \"a\" { algorithm hmac-sha1; secret \"b2xk\"; };\nkey d { algorithm hmac-sha512; secret \"bmV3\"; };", "d hmac-sha512 bmV3", true, ""},
	{"comments between all words", "key /**/d#\n{//\nalgorithm /* ; */hmac-sha512//x\n;secret\"bmV3\";};", "d hmac-sha512 bmV3", true, ""},
	{"slashes in the secret", `key d { algorithm hmac-sha512; secret "ab//cd/*"; };`, "d hmac-sha512 ab//cd/*", false, ""},
	{"slashes in a secret without quotes", "key d { algorithm hmac-sha512; secret ab//cdef; };", "d hmac-sha512 ab//cdef", false, ""},
	{"lines that end with a carriage return", "// old\rkey d { algorithm hmac-sha512;\r secret \"bmV3\"; };\r", "d hmac-sha512 bmV3", true, ""},
	{"beside other statements", "options { directory \"/\"; };\nkey d { algorithm hmac-sha512; secret \"bmV3\"; };\nserver 192.0.2.1 { keys { d; }; };", "d hmac-sha512 bmV3", true, ""},
	{"no semicolon at the end", `key d { algorithm hmac-sha512; secret "bmV3"; }`, "d hmac-sha512 bmV3", false, ""},
	{"a KEY line", "; was: old. IN KEY 512 3 165 b2xk\n;old. IN KEY 512 3 165 b2xk\r\nddns. 60 IN KEY 512 3 165 bm V3 ; now\r\n", "ddns. hmac-sha512 bm V3", false, ""},
	{"as keymgr -t prints it for Knot", "# hmac-sha256:ddns:bmV3\nkey:\n  - id: ddns\n    algorithm: hmac-sha256\n    secret: bmV3\n", "ddns hmac-sha256 bmV3", false, ""},
	{"in a configuration of NSD", "server:\n\tname: x\nkey:\n\tname: \"ddns\"\n\talgorithm: HMAC-SHA512 # strong\n\tsecret: \"bmV3\"\nzone:\n\tname: a.test\n", "ddns hmac-sha512 bmV3", false, ""},
	{"as pdnsutil lists it", "ddns. hmac-sha512. bmV3==\n", "ddns. hmac-sha512 bmV3==", false, ""},
	{"as kdig takes it", "hmac-sha512:ddns:bmV3==\n", "ddns hmac-sha512 bmV3==", false, ""},
	{"in a script for nsupdate", "server 192.0.2.1\nkey hmac-sha512:ddns bmV3\n", "ddns hmac-sha512 bmV3", false, ""},
	{"as certbot has it", "# for certbot\ndns_rfc2136_name = ddns.\ndns_rfc2136_secret = bmV3\ndns_rfc2136_algorithm = HMAC-SHA512\n", "ddns. hmac-sha512 bmV3", false, ""},
	{"as lego has it", "RFC2136_TSIG_KEY=ddns.\nRFC2136_TSIG_SECRET='bmV3'\nRFC2136_TSIG_ALGORITHM=hmac-sha512.\n", "ddns. hmac-sha512 bmV3", false, ""},
	{"a private key file of BIND", "Private-key-format: v1.3\r\nAlgorithm: 163 (HMAC_SHA256)\r\nKey: bmV3\r\nBits: AAA=\r\n", " hmac-sha256 bmV3", false, ""},
	{"no-break spaces", "key d {\n\u00a0\u00a0algorithm hmac-sha512;\u200b secret \"bmV3\"; };", "d hmac-sha512 bmV3", false, ""},
	{"several keys, one of that name", `key a { algorithm hmac-sha512; secret "YQ=="; }; key "Mine." { algorithm hmac-sha256; secret "bmV3"; };`, "Mine. hmac-sha256 bmV3", true, ""},

	{"several keys, none of that name", `key a { algorithm hmac-sha512; secret "YQ=="; }; key b { algorithm hmac-sha512; secret "YQ=="; };`, "", true, "several keys (a, b)"},
	{"the same key twice", `key mine { algorithm hmac-sha512; secret "YQ=="; }; key mine { algorithm hmac-sha512; secret "YQ=="; };`, "", false, "several keys named mine"},
	{"all is commented out", "/* key d { algorithm hmac-sha512; secret \"YQ==\"; }; */", "", true, "has no TSIG key"},
	{"a key of Knot without an algorithm", "key:\n  - id: a\n    secret: YQ==\n", "", false, "algorithm"},
	{"the secret is commented out", "key d { algorithm hmac-sha512; // secret \"YQ==\";\n};", "", false, "without secret"},
	{"the algorithm is commented out", "key d { # algorithm hmac-sha512;\n secret \"YQ==\"; };", "", false, "algorithm"},
	{"a semicolon is missing", "key d { algorithm hmac-sha512 secret \"YQ==\"; };", "", false, "key d, in which the semicolon after algorithm is missing"},
	{"a semicolon is missing before }", "key d { algorithm hmac-sha512; secret \"YQ==\" };", "", false, "the semicolon after secret is missing"},
	{"two secrets", "key d { algorithm hmac-sha512; secret \"YQ==\"; secret \"Yg==\"; };", "", false, "secret appears twice"},
	{"no value", "key d { algorithm; secret \"YQ==\"; };", "", false, "algorithm has no value"},
	{"another word", "key d { algorithm hmac-sha512; secrte \"YQ==\"; };", "", false, "something other than algorithm and secret"},
	{"cut off", "key d { algorithm hmac-sha512; secret \"YQ==\";", "", false, "closing brace } is missing"},
	{"an open comment", "key d { algorithm hmac-sha512; /* secret \"YQ==\"; };", "", false, "comment /* without its end */"},
	{"a key of DNSSEC", "example.org. IN DNSKEY 257 3 13 YQ==", "", false, "signs a zone (DNSSEC)"},
	{"a private key of DNSSEC", "Private-key-format: v1.3\nAlgorithm: 13 (ECDSAP256SHA256)\nPrivateKey: YQ==\n", "", false, "signs a zone (DNSSEC)"},
	{"PEM", "-----BEGIN PRIVATE KEY-----\nYQ==\n-----END PRIVATE KEY-----\n", "", false, "in PEM, which is no TSIG key"},
	{"no algorithm before the name", "ddns:YQ==", "", false, "write hmac-sha256:NAME:SECRET"},
	{"an open quote", "key d { algorithm hmac-sha512; secret \"YQ==; };", "", false, `quote " without its end`},
}

func isMine(name string) bool { return strings.EqualFold(strings.TrimSuffix(name, "."), "mine") }

func TestKeyTexts(t *testing.T) {
	checkconf, missing := exec.LookPath("named-checkconf")
	for _, c := range keyTexts {
		k, err := Parse(c.text, true, isMine)
		got := k.Name + " " + k.Algorithm + " " + strings.TrimSpace(k.Secret)
		if c.trouble == "" && (err != nil || got != c.want) {
			t.Errorf("%s: got %s, %v; want %s", c.name, got, err, c.want)
		}
		if c.trouble != "" && (err == nil || !strings.Contains(err.Error(), c.trouble) || strings.Contains(err.Error(), "YQ")) {
			t.Errorf("%s: got %v, want %s", c.name, err, c.trouble)
		}
		if missing != nil {
			continue
		}
		// The table is right about what BIND says of the same text.
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(checkconf, path).CombinedOutput(); (err == nil) != c.bind {
			t.Errorf("%s: BIND says %v %s", c.name, err, out)
		}
	}
}

func TestSecretAloneOfAKey(t *testing.T) {
	for text, want := range map[string]string{"YXNlY3JldA==": "", "YXNlY3JldGFz\nZWNyZXQ=": "", "ddns YXNlY3JldA==": "several words"} {
		if k, err := Parse(text, false, isMine); want == "" && (err != nil || k.Secret != text) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzKeyText: whatever stands beside a key in comments, the key is read as it is; and no text makes the reader fail, or shows in an error.
func FuzzKeyText(f *testing.F) {
	for _, c := range keyTexts {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if k, err := Parse(text, false, isMine); err == nil && k.Secret == "" && text != "" {
			t.Errorf("a key without secret is accepted: %q", text)
		}
		line := strings.NewReplacer("\n", " ", "*/", "* /").Replace(text)
		k, err := Parse("/*"+line+" */ key d { // "+line+"\n secret \"bmV3\"; # "+line+"\n algorithm hmac-sha512; };", true, isMine)
		if want := (Key{"d", "hmac-sha512", "bmV3"}); err != nil || k != want {
			t.Errorf("got %v, %v beside %q", k, err, line)
		}
	})
}
