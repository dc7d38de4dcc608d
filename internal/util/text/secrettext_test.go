package text

import (
	"strings"
	"testing"
)

func TestSecretValue(t *testing.T) {
	for _, c := range []struct{ text, value, left, problem string }{
		{text: "abc123", value: "abc123"},
		{text: " abc123\r\n", value: "abc123"},
		{text: "\u200babc123\u00a0\n", value: "abc123"},
		{text: `"abc123"`, value: "abc123", left: "quotes"},
		{text: "'abc123'\n", value: "abc123", left: "quotes"},
		{text: `""abc123""`, value: `"abc123"`, left: "quotes"}, // how to write a secret that has quotes
		{text: `"abc123`, value: `"abc123`},
		{text: `""`, value: `""`},
		{text: "CF_API_TOKEN=abc123", value: "abc123", left: "CF_API_TOKEN="},
		{text: "export TOKEN='abc123'\n", value: "abc123", left: "TOKEN="},
		{text: "export X=abc123", value: "abc123", left: "X="},
		{text: "# made for rota\n\ndns_cloudflare_api_token = abc123\n", value: "abc123", left: "dns_cloudflare_api_token="},
		{text: "SLACK_WEBHOOK_URL=https://hooks.example.org/a?b=c", value: "https://hooks.example.org/a?b=c", left: "SLACK_WEBHOOK_URL="},
		{text: "c2VjcmV0a2V5MDE=", value: "c2VjcmV0a2V5MDE="},
		{text: "MY_KEY==", value: "MY_KEY=="}, // base64 for URLs
		{text: "a=b", value: "a=b"},
		{text: "A=b", value: "A=b"},
		{text: "my token=b", value: "my token=b"},
		{text: "A_TOKEN=b\nB_TOKEN=c", value: "A_TOKEN=b\nB_TOKEN=c"},
		{text: "# a comment\u00a0\nkey \"k\" { };", value: "# a comment\u00a0\nkey \"k\" { };"},
		{text: "ab\u200bc", value: "ab\u200bc", problem: "zero width space, U+200B, as character 3"},
		{text: "pass\u00a0word", value: "pass\u00a0word", problem: "no-break space, U+00A0, as character 5"},
		{text: "pässwörd mit Leerzeichen", value: "pässwörd mit Leerzeichen"},
	} {
		value, left, problem := SecretValue(c.text)
		if value != c.value || !strings.Contains(left, c.left) || (left == "") != (c.left == "") || !strings.Contains(problem, c.problem) || (problem == "") != (c.problem == "") {
			t.Errorf("%q: got %q, left %q, problem %q", c.text, value, left, problem)
		}
	}
}
