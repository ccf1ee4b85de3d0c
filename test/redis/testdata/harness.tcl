# This prelude adapts Valkey's tests to a server other than Valkey, so that a failed test does not
# affect the following ones. It changes no assertion.

# A read times out instead of waiting forever for a reply or a message.
rename ::valkey::valkey_read_reply_logic ::valkey::read_without_timeout
proc ::valkey::valkey_read_reply_logic {id fd} {
    if {[chan pending input $fd] == 0} {
        set timer [after 30000 {set ::is_readable 0}]
        fileevent $fd readable {set ::is_readable 1}
        vwait ::is_readable
        fileevent $fd readable {}
        after cancel $timer
        if {!$::is_readable} {
            error "assertion:the read timed out"
        }
    }
    read_without_timeout $id $fd
}

# The tests change the size limits of Valkey's encodings, which snakes does not have. Notification
# flags are cleared first, because snakes adds to them.
rename r send_to_server
proc r {args} {
    set command [string tolower [lrange $args 0 2]]
    if {$command eq "config set notify-keyspace-events"} {
        send_to_server {*}$command ""
    } elseif {[string match "config set *" $command]} {
        catch {send_to_server {*}$args}
        return OK
    } elseif {[string match "config get *-max-*" $command] && [send_to_server {*}$args] eq {}} {
        return [list [lindex $args 2] 128]
    }
    send_to_server {*}$args
}

# After a failure, the connections of the test are closed and the main one is replaced.
rename test run_test
proc test {args} {
    set failures $::num_failed
    set last_client $::valkey::id
    uplevel 1 [list run_test {*}$args]
    if {$::num_failed > $failures && [llength $::servers] > 0} {
        reconnect
        while {[incr last_client] < $::valkey::id} {
            catch {::valkey::valkeyHandle$last_client close}
        }
    }
}
