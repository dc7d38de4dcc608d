package auth

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestNameLimit(t *testing.T) {
	l := NameLimit{"www.example.org.", "*.shop.example.org."}
	for n, want := range map[rota.Name]bool{
		"www.example.org.": true, "a.shop.example.org.": true, "a.b.shop.example.org.": true, "*.shop.example.org.": true,
		"shop.example.org.": false, "a.www.example.org.": false, "a.myshop.example.org.": false, "*.example.org.": false, ".": false,
	} {
		if l.Allows(n) != want {
			t.Errorf("%s: want %v", n, want)
		}
	}
}

// A session or a stream ends when its token is limited to names.
func TestNewLimitEndsWhatLasts(t *testing.T) {
	token, err := NewToken("ops", RoleOperator, "operator-0123456789abcdef")
	if err != nil {
		t.Fatal(err)
	}
	for _, token.Names = range []NameLimit{nil, {"www.example.org."}} {
		now := admission{guard: guard{tokens: []Token{token}}}
		signedIn := now.roleOf(&session{name: "ops", token: token.hash}) != RoleNone
		streams := now.stillAdmits(&longRequest{caller: Caller{Role: RoleOperator, Actor: "token:ops", token: token.hash}})
		if want := token.Names == nil; signedIn != want || streams != want {
			t.Errorf("limited to %v: the session goes on: %v, the stream: %v", token.Names, signedIn, streams)
		}
	}
}
