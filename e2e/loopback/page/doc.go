// Package page tests the web UI in a real browser against a real lab. `make test-page` runs the
// tests, prints the UI's update latencies and regenerates the screenshots in docs. With
// REDFLEET_REVIEW_SHOTS=DIR, they also save most views at full height, for desktop, dark mode and phone.
package page
