// Command reliability runs the checks that are too slow for CI, records their
// counts, and writes RELIABILITY.md.
//
//	go run ./integration/reliability                   run every check, which takes hours
//	go run ./integration/reliability -only relay,soak  run the named checks
//	go run ./integration/reliability -list
//	go run ./integration/reliability -page             only regenerate the page
//
// ledger.json holds the result, the date and the commit of each check's latest run,
// including a failed one.
package main
