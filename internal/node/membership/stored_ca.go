package membership

import "github.com/rota-dns/rota/internal/rota"

// interruptedChange reports CA files with two roots, for a state that has no change of the CA. An early release dropped
// the change from the state if it joined meanwhile, and the files have kept both roots since.
func (au *Authority) interruptedChange() []rota.Trouble {
	if len(au.net.Credentials.Roots()) <= 1 {
		return nil
	}
	return []rota.Trouble{{
		Kind:   rota.TroubleCAChangeInterrupted,
		Cause:  "a node with an older version joined during a change of the CA, so the old CA is still trusted.",
		Advice: "Run `rota cluster rotate-ca`",
	}}
}
