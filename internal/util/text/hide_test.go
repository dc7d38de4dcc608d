package text

import "testing"

func TestHidePath(t *testing.T) {
	for path, want := range map[string]string{
		// Not secret.
		"/":                             "/",
		"/health":                       "/health",
		"/api/v1/health.php?deep=1&q=":  "/api/v1/health.php?deep=1&q=",
		"/status?monkey=1&author=ann":   "/status?monkey=1&author=ann",
		"/getServiceHealthStatus":       "/getServiceHealthStatus",
		"/eu-central-1/node01-rack02":   "/eu-central-1/node01-rack02",
		"/20261220T164349Z/ping":        "/20261220T164349Z/ping",
		"/kubernetes-dashboard/healthz": "/kubernetes-dashboard/healthz",
		"/a%2Fb?x=%20#top":              "/a%2Fb?x=%20#top",
		// Secret.
		"/health?token=hush":                           "/health?token=***",
		"/health?a=1&API_Key=hush&b=2":                 "/health?a=1&API_Key=***&b=2",
		"/?sig=hush;pw=hush":                           "/?sig=***;pw=***",
		"/?to%6Ben=hush":                               "/?to%6Ben=***",
		"/a;jsessionid=1;session=hush/b":               "/a;jsessionid=1;session=***/b",
		"/hooks/T0A1B2C3/8f3a9c2be1d04f77":             "/hooks/T0A1B2C3/***",
		"/ping/550e8400-e29b-41d4-a716-446655440000/1": "/ping/***/1",
		"/?x=xGdTkQzLmRpWvBnYsHcJ":                     "/?x=***",
		"/?u=http://me:hush@a/":                        "/?u=http://***@a/",
		"/?u=http%3A%2F%2Fme%3Ahush%40a%2F":            "/?u=***",
	} {
		if got := HidePath(path); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func TestHide(t *testing.T) {
	for text, want := range map[string]string{
		"down by 1 of 1 (http://{}:80/?token=hush host a.example: connect: refused)": "down by 1 of 1 (http://{}:80/?token=*** host a.example: connect: refused)",
		"up (http://{}:80/x?token=hush)":                                             "up (http://{}:80/x?token=***)",
		"redirect to https://me:hush@a.example/, never followed":                     "redirect to https://***@a.example/, never followed",
		"see https://a.example/docs?page=2. Or \"http://b/?key=hush\"":               "see https://a.example/docs?page=2. Or \"http://b/?key=***\"",
		"rfc2136://ns1.example/example.org?key=file:/etc/rota/tsig.key":              "rfc2136://ns1.example/example.org?key=file:/etc/rota/tsig.key",
		"http://me:hu\"sh@a/":             "http://***@a/",
		`["http://a","me@b"]`:             `["http://a","me@b"]`,
		"no URL: token=x":                 "no URL: token=x",
		"http://":                         "http://",
		"http://\"":                       "http://\"",
		"a://b#c=\"d\"&e":                 "a://b#c=\"d\"&e",
		"a://b#data=\"hush":               "a://b#data=\"hush",
		"http://a/#top http://b/?pw=hush": "http://a/#top http://b/?pw=***",
	} {
		if got := Hide(text); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
}

func FuzzHide(f *testing.F) {
	for _, s := range []string{"http://a:b@c/d?e=f#g=\"h\"&data=\"i\"", "://\"/a#b\"#c=\"\"", "x ://@?&;#%4", "://0\":@", "://\"\x00@\"#"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if once := Hide(s); Hide(once) != once {
			t.Errorf("%q is shown as %q, and that as %q", s, once, Hide(once))
		}
	})
}
