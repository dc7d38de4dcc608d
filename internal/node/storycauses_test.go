package node

import "github.com/rota-dns/rota/internal/testutil/promises"

var knownCauses = promises.Causes{}

var storySample = []string{"one/app-restarts", "one/drain"}
