// Package clients runs the snippets of docs/guides/clients.md, each in a small program that uses
// its client library. The programs (programs/) read a key and a value from each input line, append
// the value to the list at that key, and print `ok`, or `error` and the library's message. They
// exit at EOF.
//
// The same programs run with minimal settings (programs/plain) as applications behind a proxy.
package clients
