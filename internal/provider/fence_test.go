package provider

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// FuzzFence reads random fence records, and compares a valid one after writing it again.
func FuzzFence(f *testing.F) {
	f.Add(`"owner=test epoch=3 seq=4 by=ab"`, "test", uint64(3))
	f.Add(`"owner=%zz epoch=-1"`, "a b\"=\\", uint64(1)<<62)
	f.Fuzz(func(t *testing.T, text, owner string, epoch uint64) {
		if got, err := ParseFence(rota.RRset{Name: "_rota.", Data: []string{text}}); err == nil && got.Owner == "" {
			t.Fatal("a fence of nobody")
		}
		if owner == "" || epoch >= 1<<63 {
			return
		}
		want := Fence{Owner: owner, Epoch: epoch, Seq: 2, By: "00"}
		if got, err := ParseFence(want.RRset("example.test.")); err != nil || got != want {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
	})
}

// If an interrupted writer has left two fences, only an installation that may take the zone replaces them.
func TestFencesOfTwo(t *testing.T) {
	a, b := Fence{Owner: "a", Epoch: 3, Seq: 7, By: "00"}, Fence{Owner: "b", Epoch: 4, By: "01"}
	offer := a.Next()
	offer.Offer = "b"
	later := Fence{Owner: "a", Epoch: 5, By: "02"}
	for _, x := range []struct {
		name   string
		fences []Fence
		one    []string // taken together
		want   Fence    // zero: nobody can say
	}{
		{"one", []Fence{a}, nil, a},
		{"two of one", []Fence{a, later}, nil, later},
		{"two", []Fence{a, b}, nil, Fence{}},
		{"an offer that was taken up", []Fence{offer, b}, nil, b},
		{"and what stood beside it", []Fence{offer, b, a}, nil, b},
		{"an offer to another", []Fence{offer, {Owner: "c", Epoch: 9, By: "03"}}, nil, Fence{}},
		{"an offer that was taken back", []Fence{offer, later, b}, nil, Fence{}},
		{"a claim from before the offer", []Fence{offer, {Owner: "b", Epoch: 2, By: "04"}}, nil, Fence{}},
		{"an offer to itself", []Fence{{Owner: "a", Epoch: 3, By: "05", Offer: "a"}, later}, nil, later},
		{"a former name", []Fence{a, b}, []string{"a", "b"}, b},
		{"two former names", []Fence{later, b}, []string{"a", "b", "c"}, later},
		{"a former name and a stranger", []Fence{a, b, {Owner: "d", Epoch: 1, By: "06"}}, []string{"a", "b"}, Fence{}},
	} {
		for range 2 {
			slices.Reverse(x.fences)
			set := rota.RRset{Name: "_rota.example.test.", Type: rota.TypeTXT}
			for _, f := range x.fences {
				set.Data = append(set.Data, QuoteTXT(f.String()))
			}
			if got, err := ParseFenceTakingOver(set, x.one); got != x.want || (err != nil) != (x.want == Fence{}) {
				t.Errorf("%s: %v, %v, want %v", x.name, got, err, x.want)
			}
		}
	}
}
