package config

// Limits of what is read. "Limits" in docs/reference/config.md lists them.
const (
	maxSecret = 64 << 10 // bytes of one secret file
	maxZone   = 16 << 20 // bytes of one zone file
	maxChecks = 100      // of one endpoint

	maxPackedZones = 32 << 20 // bytes of static records that go into one event; more are refused only in signed or transferred zones

	maxSecondaries      = 100  // that one zone notifies
	maxAllowed          = 1000 // networks and update rules of one zone, and names of one rule
	maxParentServers    = 100
	maxCertificateNames = 100

	maxSites      = 1000
	maxNext       = 100      // of one site
	maxServed     = 100_000  // entries of serves, in all sites together
	maxServedText = 16 << 20 // bytes of their files
	maxSRV        = 16       // names of one service
	maxALPN       = 8        // protocols of one HTTPS record

	// What a short text can multiply.
	maxRepeatedRecords = 1_000_000 // that $GENERATE makes, or that zone files have when they are read again, in all zones together
	maxRepeatedText    = 64 << 20  // bytes of these records

	// Of the files of one block of type file.
	maxTargets      = 250_000
	maxTargetLabels = 2_500_000 // each target has a copy of the labels of its group
)
