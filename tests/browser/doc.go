// Package browser looks at a member's page with a real browser: what it shows of a cluster under load, and how soon
// it shows a member that has stopped. It is a module of its own, so that nothing else depends on the driver.
//
//	go test -C tests/browser -tags long ./...                       needs chromium; without it the tests are skipped
//	go test -C tests/browser -tags long ./... -pictures DIR         keeps screenshots
//	go test -C tests/browser -tags long ./... -slow-disk 200ms      and a member whose disk is slow; needs strace
//	go test -C tests/browser -tags long -run Truth -all-faults      every fault in the status, the page and the alerts; minutes
package browser
