// Package restart tests how servers return: without a full sync after a planned stop, with one fork after a cold start,
// and without waiting for what cannot help. Delay directives make a few keys as slow to save and load as gigabytes.
package restart
