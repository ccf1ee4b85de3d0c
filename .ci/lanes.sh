# shellcheck shell=bash disable=SC2154
# Selects, checks and runs the suites that .ci/suites.sh lists. Sourced by .ci/run.

lanes=(cpu wait alone)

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

# listed_suites TIER prints "LANE SUITE AREA..." for each line in the lists of the tier.
listed_suites() {
  local lane list
  for lane in "${lanes[@]}"; do
    list=$1_$lane
    sed -n "/\S/s/^ */$lane /p" <<<"${!list}"
  done
}

# assign_tests TIER prints "SUITE TEST" for each test of the tier.
assign_tests() {
  local package test suite owner split
  split=$(listed_suites "$1" | cut -d ' ' -f 2 | grep :)
  tier_tests "$1" | while read -r package test; do
    owner=$package
    for suite in $split; do
      if [[ $package = "${suite%:*}" && $test = *"${suite#*:}"* ]]; then
        owner=$suite
        break
      fi
    done
    echo "$owner $test"
  done
}

# area_changed AREA succeeds if one of the area's paths changed.
area_changed() {
  local paths
  read -r -d '' -a paths <<<"${areas[$1]}"
  changed "${paths[@]}"
}

# affected_packages prints the packages outside test/ or in test/inprocess that have changed, or whose tests
# import a changed package, directly or not. Many internal packages are tested through the package above them.
affected_packages() {
  local module tests dir package imports
  local -A is_changed=()
  module=$(go list -m) || return
  tests=$(go list -test -f '{{.ImportPath}} {{join .Deps " "}}' ./...) || return
  for dir in $(git ls-files --cached --others --exclude-standard '*.go' | xargs dirname | sort -u); do
    if changed "$dir/*.go" go.mod ':!**/*_test.go'; then is_changed[$module/$dir]=yes; fi
  done
  while read -r -a imports; do
    dir=${imports[0]#"$module"/}
    [[ $dir = *.test && ($dir != test[./]* || $dir = test/inprocess/*) ]] || continue
    dir=${dir%.test}
    if changed "$dir/*.go"; then echo "./$dir"; fi
    for package in "${imports[@]}"; do
      [ -z "${is_changed[$package]:-}" ] || echo "./$dir"
    done
  done <<<"$tests" | sort -u
}

# is_selected PACKAGE AREA... succeeds if a suite of the package with these areas has to run.
is_selected() {
  local package=$1 area
  shift
  if $everything || [ $# -eq 0 ]; then return 0; fi
  if [ "$1" = all ]; then
    [[ $# -eq 2 && -n $base ]] && area_changed "$2"
    return
  fi
  for area; do
    if area_changed "$area"; then return 0; fi
  done
  changed "$package/*.go" test/support/cluster/
}

# selected_suites TIER prints "TIER LANE PACKAGE TEST|TEST..." for each suite that has to run.
selected_suites() {
  local assigned lane suite suite_areas tests
  assigned=$(assign_tests "$1") || return
  listed_suites "$1" | while read -r lane suite suite_areas; do
    # shellcheck disable=SC2086
    is_selected "${suite%:*}" $suite_areas || continue
    tests=$(sed -n "s|^$suite ||p" <<<"$assigned" | paste -s -d '|')
    echo "$1 $lane ${suite%:*} $tests"
  done | sed -n "${CI_SHARD%/*}~${CI_SHARD#*/}p"
}

# check_suites TIER verifies that each test of the tier belongs to exactly one listed suite, that
# each suite has tests, and that these compile with the tier's tag alone.
check_suites() {
  local everything=true
  assign_tests "$1" | cut -d ' ' -f 1 | sort -u >"$work/needed" || return
  listed_suites "$1" | cut -d ' ' -f 2 | sort >"$work/listed"
  if ! diff "$work/listed" "$work/needed"; then
    echo "In the $1 lists of .ci/suites.sh, add the suites marked > and remove those marked <."
    return 1
  fi
  selected_suites "$1" >"$work/suites" && compile_suites "$work/suites"
}

# check_areas verifies that suites name only defined areas, that the paths of the areas exist, and
# that all code outside test/ belongs to an area.
check_areas() {
  local area path paths status=0
  for area in $({ listed_suites e2e && listed_suites system; } | cut -d ' ' -f 3-); do
    [[ $area = all || -v areas[$area] ]] || { echo ".ci/suites.sh: unknown area $area"; status=1; }
  done
  read -r -d '' -a paths <<<"${areas[*]}"
  for path in "${paths[@]}"; do
    compgen -G "$path" >/dev/null || { echo ".ci/suites.sh: $path does not exist"; status=1; }
  done
  for path in $(git --glob-pathspecs ls-files '**/*.go' ':!**/*_test.go' ':!test/' ':!.ci/' "${paths[@]/#/:!}"); do
    echo ".ci/suites.sh: $path belongs to no area"
    status=1
  done
  return $status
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
  local command=(go -C "$3" test -tags "$1" -timeout 60m -run "^($4)\$")
  step "$3 ($2)" record run_reproducibly "${command[@]}" . >"$log" 2>&1
  flock "$work" cat "$log"
}

run_reproducibly() { "$@" || { echo "To reproduce: CI=true RAPID_SEED=$RAPID_SEED CI_SAMPLE=$CI_SAMPLE ${*@Q}"; return 1; }; }

# run_tier TIER runs the selected suites of the tier, lane by lane.
run_tier() {
  local lane
  selected_suites "$1" >"$work/suites" || echo "selection of $1 suites" >>"$work/failed"
  step "compile -tags $1" compile_suites "$work/suites"
  export -f run_suite run_reproducibly record step
  for lane in "${lanes[@]}"; do
    sync # otherwise the nodes' syncs would compete with the writeback of builds and installed tools
    sed -n "/^$1 $lane /p" "$work/suites" |
      xargs -r -L 1 -P "${lane_width[$lane]}" bash -c 'run_suite "$@"' bash || return
  done
}
