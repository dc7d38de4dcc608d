package rota

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/rule"
)

func TestCheckKey(t *testing.T) {
	base := Check{Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}
	if named := (Check{Name: "other", Kind: KindHTTPS, Port: 443, Timing: DefaultTiming()}); named.Key() != base.Key() {
		t.Errorf("the name is not part of the question: %s", named.Key())
	}
	said := base
	said.Path, said.Method, said.Verify, said.MaxBody, said.Count = "/", "GET", VerifyStrict, DefaultMaxBody, 1
	said.Status = []StatusRange{{200, 399}}
	if said.Key() != base.Key() {
		t.Errorf("a default that is said asks another question: %s, %s", said.Key(), base.Key())
	}
	keys := map[string]string{base.Key(): "base"}
	vary(t, reflect.TypeFor[Check](), nil, func(path []int, name string, value reflect.Value) {
		if name == "Name" {
			return
		}
		c := base
		reflect.ValueOf(&c).Elem().FieldByIndex(path).Set(value)
		if other, taken := keys[c.Key()]; taken {
			t.Errorf("a check that differs in %s has the key of %s: %s", name, other, c.Key())
		}
		keys[c.Key()] = name
	})
	forged := base
	forged.Path = `/#method="HEAD"`
	head := base
	head.Method = "HEAD"
	if forged.Key() == head.Key() {
		t.Errorf("a path passes for a method: %s", forged.Key())
	}
}

// vary calls visit with another value for each field of a struct, also of embedded structs.
func vary(t *testing.T, typ reflect.Type, path []int, visit func([]int, string, reflect.Value)) {
	for i := range typ.NumField() {
		f := typ.Field(i)
		at := append(slices.Clone(path), i)
		v := reflect.New(f.Type).Elem()
		switch f.Type.Kind() {
		case reflect.Struct:
			vary(t, f.Type, at, visit)
			continue
		case reflect.String:
			v.SetString("other-" + f.Name)
		case reflect.Int, reflect.Int64:
			v.SetInt(7)
		case reflect.Uint8, reflect.Uint16:
			v.SetUint(2)
		case reflect.Float64:
			v.SetFloat(0.25)
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v = reflect.MakeSlice(f.Type, 1, 1)
			e := v.Index(0)
			if e.Kind() == reflect.Struct {
				e = e.Field(0)
			}
			e.Set(reflect.ValueOf(map[reflect.Kind]any{reflect.Int: 7, reflect.String: "x"}[e.Kind()]))
		default:
			t.Fatalf("field %s: a %s, which this test cannot vary", f.Name, f.Type)
		}
		visit(at, f.Name, v)
	}
}

// Ids of targets are made of keys and stored, so that no byte of a key may change.
func TestCheckKeyIsExactly(t *testing.T) {
	timing := DefaultTiming()
	all := Check{
		Name: "web", Kind: KindHTTPS, Port: 8443, Method: "POST", Path: "/a?b=c", Host: "www.example.org",
		Timing: Timing{Interval: 20 * time.Second, FastInterval: 2 * time.Second, SlowInterval: time.Minute, Timeout: 1500 * time.Millisecond, Fall: 4, Rise: 5, OK: 6},
		Header: []Header{{Name: "A", Value: "1"}, {Name: "B:c", Value: `"2"`}, {Name: "D", From: "env:X"}}, Status: []StatusRange{{200, 200}, {300, 399}},
		ExpectHeader: []Header{{Name: "Server"}, {Name: "X", Value: "^y$"}}, Body: "ok&", Follow: true, MaxBody: 1000,
		Data: "{}\n", JSON: []rule.JSONRule{{Pointer: "/a", Want: "< 90"}, {Pointer: "", Want: `"ü"`}}, Auth: Auth{User: "me", Secret: "file:/pw"}, HTTP2: true, DrainHeader: "-", Reuse: true, Watch: true,
		ServerName: "s.example.org", Verify: VerifyCA, CertDays: 7, ClientCert: "file:/crt", ClientKey: "credential:key", CA: "env:CA",
		Rules: []rule.Rule{{Name: "cpu", Want: "< 90%"}, {Name: "load1", Want: "< 2"}}, OnError: OnErrorDown, NoPing: true,
		Query: "a.example.org.", QueryType: "SOA", RCode: "NOERROR,NXDOMAIN", Transport: "tcp", Recurse: true, Service: "a.B", TLS: true,
		Command: []string{"/bin/check", "{}", "a b"}, MaxAge: 2 * time.Minute, Send: "a\r\n", Expect: "^b", PathFrom: "env:P", DataFrom: "env:D", SendFrom: "env:S",
		Count: 3, Loss: 0.05,
	}
	for _, c := range []struct {
		check Check
		want  string
	}{
		{all, `https://{}:8443/a?b=c#method="POST"&host="www.example.org"&header="A: 1"&header="B::c: \"2\""&header_from="D: env:X"&status="200"&status="300-399"&expect_header="Server: "&expect_header="X: ^y$"&body="ok&"&follow="true"&max_body="1000"&server_name="s.example.org"&verify="ca"&cert_days="7"&send="a\r\n"&expect="^b"&data="{}\n"&json="/a < 90"&json=" \"ü\""&path_from="env:P"&data_from="env:D"&send_from="env:S"&user="me"&secret="file:/pw"&http2="true"&drain_header="-"&reuse="true"&watch="true"&client_cert="file:/crt"&client_key="credential:key"&ca="env:CA"&rule="cpu < 90%"&rule="load1 < 2"&on_error="down"&no_ping="true"&query="a.example.org."&query_type="SOA"&rcode="NOERROR,NXDOMAIN"&transport="tcp"&recurse="true"&service="a.B"&tls="true"&command="/bin/check"&command="{}"&command="a b"&max_age="2m0s"&count="3"&loss="0.05"&interval="20s"&fast_interval="2s"&slow_interval="1m0s"&timeout="1.5s"&fall="4"&rise="5"&ok="6"`},
		{Check{Kind: KindHTTP, Port: 80, Timing: timing}, `http://{}:80/`},
		{Check{
			Kind: KindHTTPS, Port: 443, Method: "GET", Path: "/", Host: "a.example.org", ServerName: "a.example.org", Verify: VerifyStrict, MaxBody: DefaultMaxBody,
			DrainHeader: DefaultDrainHeader, Status: []StatusRange{{200, 399}}, Timing: timing,
		}, `https://{}:443/#host="a.example.org"`},
		{Check{Kind: KindHTTPS, Port: 443, Path: "/a#b", Host: "a.example.org", MaxBody: NoBody, Timing: timing}, `https://{}:443"/a#b"#host="a.example.org"&max_body="-1"`},
		{Check{Kind: KindTLS, Port: 853, ServerName: "a.example.org", Verify: VerifyNone, Timing: timing}, `tls://{}:853#server_name="a.example.org"&verify="none"`},
		{Check{Kind: KindICMP, Count: 1, Loss: 1, Timing: timing}, `icmp://{}#loss="1"`},
		{Check{Kind: KindNodeExporter, Port: 9100, Path: "/metrics", MaxBody: LimitMaxBody, Rules: []rule.Rule{{Name: "cpu", Want: "< 90%"}}, Timing: timing}, `node_exporter://{}:9100/metrics#max_body="4194304"&rule="cpu < 90%"`},
		{Check{Kind: KindDNS, Port: 53, Query: "example.org.", QueryType: "A", RCode: "NOERROR", Transport: "udp", Timing: timing}, `dns://{}:53#query="example.org."`},
		{Check{Kind: KindGRPC, Port: 1, Verify: VerifyStrict, Auth: Auth{Secret: "file:/token"}, TLS: true, Timing: timing}, `grpc://{}:1#secret="file:/token"&tls="true"`},
		{Check{Kind: KindExec, Command: []string{"check"}, Timing: timing}, `exec://{}#command="check"`},
		{Check{Kind: KindAgent, MaxAge: DefaultMaxAge, Timing: timing}, `agent://{}`},
		// Configurations from before slow_interval have none.
		{Check{Kind: KindTCP, Port: 22, Timing: Timing{Interval: time.Second, FastInterval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1, OK: 1}}, `tcp://{}:22#interval="1s"&timeout="1s"&fall="1"&rise="1"&ok="1"`},
		{Check{Kind: KindTCP}, `tcp://{}#interval="0s"&fast_interval="0s"&timeout="0s"&fall="0"&rise="0"&ok="0"`},
	} {
		if got := c.check.Key(); got != c.want {
			t.Errorf("got\n%s\nwant\n%s", got, c.want)
		}
	}
}

// A key leaves out what counts when nothing is said. A node_exporter's path and the bytes read of it are in keys that are stored.
func TestDefaultsAreNotInKeys(t *testing.T) {
	for _, kind := range []Kind{KindHTTP, KindHTTPS, KindTCP, KindTLS, KindICMP, KindDNS, KindGRPC, KindExec, KindAgentCheck, KindAgent} {
		c := Check{Kind: kind, Port: 1, Expect: "x", TLS: true, Timing: DefaultTiming()}
		want := c.Key()
		if c.FillDefaults(true); c.Key() != want {
			t.Errorf("with defaults %s, without %s", c.Key(), want)
		}
	}
}
