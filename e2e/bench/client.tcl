
# This is appended to the client of Redis's suite.

# The suite has no password, so each connection to the port under test logs in before a test gets it.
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

# Some tests send a command without reading its reply, and assume that it reaches the server before the
# next command on another connection. No proxy guarantees that order, so the first gets a head start.
rename ::redis::__dispatch__raw__ ::redis::bare_dispatch
set ::redis::unanswered {}
proc ::redis::__dispatch__raw__ {id method argv} {
    if {[info commands ::redis::__method__$method] eq {} || $method eq "flush"} {
        if {$::redis::unanswered ni [list {} $id]} {
            after 20
        }
        set ::redis::unanswered [expr {$::redis::deferred($id) || $method eq "flush" ? $id : {}}]
    } elseif {$method eq "read" && $::redis::unanswered eq $id} {
        set ::redis::unanswered {}
    }
    tailcall ::redis::bare_dispatch $id $method $argv
}
