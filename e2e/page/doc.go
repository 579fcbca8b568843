// Package page tests the coordinators' page in a real browser, on a real lab. `make test-page` runs
// these tests, prints how soon the page followed each change, and renews the screenshots in docs.
package page
