package client

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

func TestTrialWithoutAResultIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		v, err := AwaitVerification(t.Context(), func(v *api.ClusterVerification) error {
			*v = api.ClusterVerification{OK: true, Members: []api.MemberVerification{{Name: "ams"}, {Name: "fra", Testing: []string{"bind"}}}}
			return nil
		})
		if err != nil || v.OK || len(v.Findings) != 1 || v.Findings[0].ID != "fra/untested/bind/" || time.Since(began) != 30*time.Second {
			t.Errorf("after %v: %+v, %v", time.Since(began), v, err)
		}
	})
}
