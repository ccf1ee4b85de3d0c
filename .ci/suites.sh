# shellcheck shell=bash disable=SC2154
# Selects and schedules the tests of the e2e and system tiers. Sourced by .ci/run.

# Path patterns for the table below. A page of the manual selects the suites that run its examples.
core='^(disk|membership|replication|node/peer)/.*\.go$|^node/[^/]*\.go$|^go\.mod$'
storage='^disk/.*\.go$'
server='^node/(web|api)/.*\.go$'
startup='^(cmd/snakes|node)/[^/]*\.go$|^go\.mod$'
packaging="^deploy/|^node/docs/deployment\.md$|^test/deploy/machine/|$startup"
checker='^node/client/(history|check)/.*\.go$'
releases="$core|^node/(backup|redis)/.*\.go$|^test/(release|deploy/upgrade)/"

# suite_table prints the rules that group tests into suites. A test belongs to the first row whose
# tier, package and name pattern match. A suite runs if a changed path matches the last column, or
# if its own package or test/cluster changed. "always" and "all" (only with .ci/run all) are special.
#
# Lanes run one after another, so that builds never compete with clusters that expect timely replies:
#
#   cpu     builds, load generators and other CPU-bound work; it also fills the build cache for the later lanes
#   wait    clusters that mostly wait, several packages in parallel
#   alone   tests that saturate the machine and check the result, one package at a time
#
# Within a lane, suites start in the order of the table, so the longest come first.
suite_table() {
  cat <<TABLE
e2e     cpu    test/ui                 .                        always
e2e     cpu    test/programs           .                        always
e2e     cpu    test/bench              .                        always
e2e     alone  test/faults             Contending               always
e2e     wait   test                    .                        always
e2e     wait   *                       .                        always
system  cpu    test/faults             CheckFindsEachPlanted    all
system  cpu    test/faults             Planted                  all
system  cpu    test/power              .                        $storage|^test/volume/
system  cpu    test/deploy/release     .                        ^deploy/release/|^go\.mod$
system  cpu    test/clock              .                        $core|^test/(machines/|[^/]*\.go$)
system  cpu    test/release            .                        $releases|$packaging
system  cpu    replication/model       .                        ^replication/.*\.go$
system  cpu    disk                    .                        $storage|^replication/(internal/kv|seen|version)/
system  cpu    replication             .                        ^replication/.*\.go$
system  cpu    test/programs           .                        ^node/api/|^node/docs/api\.md$
system  cpu    test/deploy/manifests   .                        $packaging
system  cpu    test/deploy/container   .                        $packaging
system  wait   test/faults             ^TestCheckFindsNothing   all
system  wait   test/faults             .                        $core|$checker
system  wait   test/deploy/debian      .                        $packaging|^test/release/|^node/docs/(secret|operations)\.md$
system  wait   test/room               .                        $storage|^test/volume/
system  wait   test/disks              .                        $storage|^test/volume/
system  wait   test/deploy/upgrade     .                        $releases
system  wait   test/redis              .                        ^node/redis/.*\.go$|^node/internal/sentinel/|^node/docs/failover\.md$|^test/redis/testdata/
system  wait   test/machines           .                        $core|^test/clock/
system  wait   test/deploy/join        .                        $packaging|^membership/.*\.go$
system  wait   test/deploy/systemd     .                        $packaging
system  wait   test/deploy/machine     .                        $packaging
system  wait   test/volume             .                        $storage
system  wait   test                    Clock                    $core|^test/clock/
system  alone  test                    .                        $server
system  alone  test/overload           .                        $server|$startup
system  alone  test/scale              .                        ^membership/.*\.go$
TABLE
}

# How many suites of each lane run in parallel, for two cores.
declare -A lane_width=([cpu]=3 [wait]=3 [alone]=1)

# test_files TAGS prints the test files of all modules that are built with these tags.
test_files() {
  local module
  for module in "${modules[@]}"; do
    go -C "$module" list -e -find -tags "$1" -f '{{range .TestGoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{.}}
{{end}}' ./... 2> >(grep -v 'matched no packages' >&2) || return
  done | sed -n "s|^$PWD/||p" | sort
}

# tier_tests TIER prints "PACKAGE TEST" for each test that the tier adds to the tier before it.
# go test -tags also builds the untagged files, whose tests must not run twice.
tier_tests() {
  local -A previous=([e2e]='' [system]=e2e)
  local tags
  for tags in "${previous[$1]}" "$1"; do
    [ -s "$work/files-$tags" ] || test_files "$tags" >"$work/files-$tags" || return
  done
  comm -13 "$work/files-${previous[$1]}" "$work/files-$1" | xargs grep -HoE '^func (Test|Fuzz|Example)\w*' |
    sed -n '/:func TestMain$/d; s|/[^/]*:func | |p'
}

# tier_suites TIER prints "TIER LANE PACKAGE TEST|TEST... PATHS" for each suite, in table order. It
# fails if no row matches a test.
tier_suites() {
  tier_tests "$1" | awk -v tier="$1" '
    NR == FNR { if ($1 == tier) { rows++; lane[rows] = $2; pkg[rows] = $3; name[rows] = $4; paths[rows] = $5 }; next }
    {
      for (row = 1; row <= rows && !((pkg[row] == $1 || pkg[row] == "*") && $2 ~ name[row]); row++);
      if (row > rows) { print "no row in .ci/suites.sh matches " $2 " of " $1 > "/dev/stderr"; failed = 1; next }
      key = row " " tier " " lane[row] " " $1
      tests[key] = tests[key] "|" $2
      pathsOf[key] = paths[row]
    }
    END { for (key in tests) print key, substr(tests[key], 2), pathsOf[key]; exit failed }
  ' <(suite_table) - | sort -n | cut -d ' ' -f 2-
}

# check_suites verifies that each tagged test belongs to a suite and compiles with its own tag alone.
check_suites() { { tier_suites e2e && tier_suites system; } >"$work/suites" && compile_suites "$work/suites"; }

# selected_suites TIER prints "TIER LANE PACKAGE TEST|TEST..." for each suite that has to run.
selected_suites() {
  local tier lane package tests paths
  tier_suites "$1" | while read -r tier lane package tests paths; do
    case $paths in
    always) ;;
    all) $everything || continue ;;
    *) changed "$paths|^($package|test/cluster)/[^/]*\.go$" || continue ;;
    esac
    echo "$tier $lane $package $tests"
  done
}

# compile_suites FILE compiles the tests of the suites that the file lists into the build cache.
compile_suites() {
  local tier package status=0
  while read -r tier package; do
    go -C "$package" list -tags "$tier" -export -test >/dev/null || status=1
  done < <(cut -d ' ' -f 1,3 "$1" | sort -u)
  return $status
}

# run_suite TIER LANE PACKAGE TESTS runs one suite and prints its output in one piece.
run_suite() {
  local log
  log=$(mktemp -p "$work")
  local command=(go -C "$3" test -tags "$1" -timeout 30m -run "^($4)\$")
  step "$3 ($2)" run_reproducibly "${command[@]}" . >"$log" 2>&1
  flock "$work" cat "$log"
}

run_reproducibly() { "$@" || { echo "To reproduce: CI=true RAPID_SEED=$RAPID_SEED ${*@Q}"; return 1; }; }

# run_tier TIER runs the selected suites of the tier, lane by lane.
run_tier() {
  local lane
  selected_suites "$1" >"$work/suites" || echo "selection of $1 suites" >>"$work/failed"
  step "compile -tags $1" compile_suites "$work/suites"
  export -f run_suite run_reproducibly step
  for lane in cpu wait alone; do
    sync # otherwise the nodes' syncs would compete with the writeback of builds and installed tools
    awk -v lane=$lane '$2 == lane' "$work/suites" |
      xargs -r -L 1 -P "${lane_width[$lane]}" bash -c 'run_suite "$@"' bash || return
  done
}
