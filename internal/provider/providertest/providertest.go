// Package providertest has the tests that every provider has to pass, and the parts of which its fake is made. The
// folder of a provider calls Acceptance, and Conformance or StoreConformance. These run a real publisher with its
// backend.
//
// # Files
//
//   - The shared tests: acceptance.go, target.go, conformance.go, store.go, account.go, pair.go, manynames.go, reported.go,
//     failoverfirst.go, unmanaged.go, writetrial.go, apifaults.go, errorcodes.go
//   - Parts of a fake: fake.go, front.go, network.go, zone.go, cloud.go, nameserver.go
//   - Helpers: providertest.go, publisher.go, records.go
package providertest

import (
	"context"
	"flag"
	"testing"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/text"
)

// Secret returns a text as a text.Secret.
func Secret(s string) text.Secret { return text.NewSecret(s, "") }

// RunCommand runs a command as a node does.
func RunCommand(ctx context.Context, c process.Command) (process.Output, error) {
	return process.New(1, 0).Run(ctx, c)
}

// Main is the TestMain of a provider. It fails if a test leaves a goroutine behind.
func Main(m *testing.M) {
	peers.Offline()
	// Most tests wait for servers: with one for each processor the machine would idle. What is given to `go test` counts.
	flag.Set("test.parallel", "6")
	peers.InMemory()
	goleak.VerifyTestMain(m)
}
