// Package doccheck checks README.md, CHANGELOG.md and all pages below docs/: the tests that they name exist, links and
// anchors resolve, and every hazard and make target is listed. It contains only tests.
package doccheck
