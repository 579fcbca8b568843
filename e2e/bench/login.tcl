
# This is added to the client of Redis's suite, which knows no password: each connection to the
# port under test logs in before a test gets it.
rename socket bare_socket
proc socket {args} {
    set fd [bare_socket {*}$args]
    if {[lindex $args end] eq $::env(SUITE_PORT)} {
        set password $::env(SUITE_PASSWORD)
        fconfigure $fd -translation binary
        puts -nonewline $fd "*2\r\n\$4\r\nAUTH\r\n\$[string length $password]\r\n$password\r\n"
        flush $fd
        gets $fd
    }
    return $fd
}
