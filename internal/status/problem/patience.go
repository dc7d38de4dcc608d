package problem

import "time"

// How long ordinary things take. A problem that ends sooner is not reported.
const (
	// PassingFor is how long an ordinary failover may need until votes are a verdict, or a verdict is in the DNS.
	PassingFor = 10 * time.Second

	// RestartTime is how long a program needs to restart or to load its data, be it an application, a name server or rota.
	RestartTime = time.Minute

	// DoubtPatience is for faults that endanger only the next failover, and that no client feels. It is long enough for
	// a reboot, or for a passing fault of a provider's API. If a failover fails meanwhile, the dead address is reported.
	DoubtPatience = 3 * time.Minute

	// TransferTime is how long a secondary may need to fetch a zone after it has missed a NOTIFY.
	TransferTime = 5 * time.Minute
)
