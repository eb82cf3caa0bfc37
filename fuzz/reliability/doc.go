// Command reliability runs the checks that are too slow for CI, records their
// counts, and writes RELIABILITY.md.
//
//	go run ./fuzz/reliability                   run every check, which takes hours
//	go run ./fuzz/reliability -only relay,soak  run the named checks
//	go run ./fuzz/reliability -list
//	go run ./fuzz/reliability -page             only regenerate the page
//
// ledger.json holds the result and the commit of each check's latest run,
// including a failed one.
package main
