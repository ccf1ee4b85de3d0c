# Valkey's tests of collections change the size limits of its encodings, so that they run once for each
# encoding. snakes has only one, so this prelude answers those commands instead of sending them.
rename r send_to_server
proc r {args} {
    if {[string tolower [lindex $args 0]] ne "config"} {
        return [send_to_server {*}$args]
    }
    if {[string tolower [lindex $args 1]] eq "get"} {
        return [list [lindex $args 2] 128]
    }
    return OK
}
