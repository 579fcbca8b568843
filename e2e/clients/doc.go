// Package clients runs the snippets of docs/guides/clients.md as they stand there: each in a small
// program with the client library that it is for. The programs (programs/) read a key and a
// value from each line, append the value to the list at that key, and answer `ok`, or
// `error` with what the application was told. They end with their input.
//
// The same programs run with the plainest settings (programs/plain), as applications behind a proxy.
package clients
