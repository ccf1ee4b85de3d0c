# shellcheck shell=bash
# Extracts the failures from the output of go test. Sourced by .ci/run.

# print_failures FILE prints the name of each failed test with the start of its own messages, and
# the first line of each panic, race report and compile error. It omits the logs of nodes and the
# continuation lines of messages.
print_failures() {
  awk -v per_test=4 -v total=60 -v width=400 '
    function emit(line) { if (printed++ < total) print substr(line, 1, width) }
    # A message of t.Log cannot be told from one of t.Error. The cause of a failure is usually the
    # first error or the last message, so both ends are printed.
    function flush(   i) {
      for (i = 1; i <= count; i++) if (i <= per_test / 2 || i > count - per_test / 2) emit(messages[i])
      count = 0
    }
    /^ *--- FAIL: / { flush(); emit($0); in_test = 1; next }
    in_test && /^ +[[:alnum:]_]+\.go:[0-9]+: log of / { next }
    in_test && /^ +([[:alnum:]_]+\.go:[0-9]+: |FAIL: )/ { messages[++count] = $0; next }
    /^[^ \t]/ { flush(); in_test = 0 }
    /^(panic: |fatal error: |WARNING: DATA RACE|FAIL\t|[^ \t]+\.go:[0-9]+:[0-9]+: )/ { emit($0) }
    END { flush(); if (printed > total) print "... and " printed - total " more lines" }
  ' "$1"
}
