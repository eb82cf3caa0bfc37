package main

// failedRanges holds the fresh ranges of seeds that have failed, by check, whether or not the ledger
// recorded their runs. A number is the first seed of a range, unless it is marked as the failing one.
var failedRanges = map[string]string{
	"membership-simulation": "337604172638, 602476452255, 138521516243; in the family `seeds`, " +
		"531686072667, 412737760962 and 608692184987, after which its checks were corrected",
	"membership-forks": "612508197259, 60415723982, 932079375990; 909608917997, after which a check was corrected; " +
		"**seed 738581298811, a [known limit](docs/internals/testing.md#limits-of-the-protocol)**",
	"membership-deployment": "625403562682, 93360239033",
	"membership-database":   "543616412814",
	"membership-model":      "seed 1 of its random walks, at e23af47",
	"membership-faults":     "1, 530000, 915000; seed 268202, after which a check was corrected; seed 1257048",
	"entity-schedules":      "1; **seed 520270 of the schedules without faults, in which a call among separated replicas can time out**",
	"entity-methods":        "its fixed range, at 480392d",
	"entity-postgres":       "its fixed range, at 3e9a95a",
}
