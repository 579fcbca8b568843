// Package textfile reads user-supplied text files: specs, settings, passwords, tokens and keys. It
// normalizes the encodings written by editors, PowerShell and spreadsheets, and rejects ambiguous
// ones.
//
// Every read is limited in size and can be interrupted by a signal, because a path may name a
// terminal, a pipe without a writer, or /dev/zero.
package textfile
