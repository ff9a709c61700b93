# shellcheck shell=bash
# The journal of `scripts/test --all`, which lets an interrupted run continue. Source this file from the top of the
# checkout, and call find_journal.
#
# A result is valid only for the files that it depends on. So the folders are named after checksums of those files, and
# after a change, the journal of the affected suites is empty:
#
#   build/journal/COMMON/        the run; the checksum covers the product and the files that all tests share
#       seed                     the seed of the run
#       kept                     the failed tests that have been added to tests/seeds
#       SUITE-CHECKSUMS/         one suite; the checksums cover the classes of files that it also depends on
#           log                  its output
#           tests                "planned TEST", "RESULT TEST" and "read TEST DOCUMENT CHECKSUM", as in
#                                tests/cluster/support/journal.py
#           steps                "PASSED FAILED SKIPPED COMMAND" for each finished command
#           repeated             the tests that had failed before one of their documents changed
#           seconds              the duration of each of its builds and runs
#           totals, commit       its last line, and the commit, once all its commands have finished
#
# The failure of a Python test, a named mutant or a C program is final, so it cannot pass through repetition. Other
# tests have a result only when their command has finished.

git=(git -c safe.directory="$PWD") # root may run the tests in the clone of another user
declare -A journals=()                # the folder of each suite; empty in a run without a journal

# The classes of files, as patterns for their paths. Every suite depends on the files that are in none of them.
declare -A classes=(
    [documents]='(docs/.*|.*\.md)'
    [programs]='tests/(unit|scenario|model|sim|crash|fuzz|exhaust|threads|structure|mutants)/.*'
    [hosts]='tests/(cluster|packaging|containers|unattended|arm64|archive|kernels|soak)/.*'
)

checksum() {
    sha256sum | cut -c 1-16
}

# Print the checksum and the path of each source file. Commits do not matter. Neither do tests/seeds, which a run
# extends, and untracked files at the top, such as the log of a run.
list_sources() {
    local file
    { "${git[@]}" ls-files -z && "${git[@]}" ls-files -z --others --exclude-standard -- '*/*'; } |
        LC_ALL=C sort -zu | while IFS= read -r -d '' file; do
        [ "$file" = tests/seeds ] || [ ! -f "$file" ] || printf '%s\0' "$file"
    done | xargs -0 sha256sum --
}

# find_journal SUITE...: set `journal` to the folder of the run for the present contents of the tree, and fill
# `journals`. The Python tests read some documents too, but they record that one by one.
find_journal() {
    local sources class suite inputs programs hosts documents pages patterns=()
    "${git[@]}" rev-parse --git-dir >/dev/null || return 1
    sources=$(list_sources)
    for class in "${!classes[@]}"; do
        patterns+=(-e "^[^ ]+  ${classes[$class]}\$")
        read -r "${class?}" < <(grep -aE "${patterns[-1]}" <<<"$sources" | checksum)
    done
    journal=build/journal/$(grep -avE "${patterns[@]}" <<<"$sources" | checksum)
    pages=$(grep -aoE "  ${classes[documents]}\$" <<<"$sources" | checksum) # their names, which the packages list
    for suite; do
        case $suite in
        unit | scenario+model | sim+crash | oldest-levels | exhaust | asan | fuzz | libfuzzer) inputs=$programs ;;
        lint | tsan) inputs=$programs.$hosts ;;
        structure) inputs=$programs.$hosts.$documents ;;
        debian-13) # it is a single test, which follows two documents
            inputs=$programs.$hosts.$pages.$(cat README.md docs/TUTORIAL.md | checksum)
            ;;
        install | packaging | arm64) inputs=$hosts.$pages ;;
        mutants-*) inputs=$programs.$hosts${PAXFS_RELEASE:+.release} ;;
        archive) inputs=$hosts.$pages${PAXFS_RELEASE:+.release} ;;
        *) inputs=$hosts ;;
        esac
        journals[$suite]=$journal/$suite-$inputs
    done
}

# The commit that is being tested. A "+" marks uncommitted changes.
tested_commit() {
    local changes
    changes=$("${git[@]}" --no-optional-locks status --porcelain --untracked-files=no -- . ':!tests/seeds')
    echo "$("${git[@]}" rev-parse --short=8 HEAD)${changes:++}"
}

# Print the processes that have the lock open.
journal_users() {
    { find /proc/[0-9]*/fd -lname "$PWD/build/journal/lock" 2>/dev/null || true; } | cut -d / -f 3 | sort -nu | paste -sd ' '
}

# outdated_tests FOLDER: the tests that have read a document which has changed since.
outdated_tests() {
    local word test document sum
    [ -e "$1/tests" ] || return 0
    while read -r word test document sum; do
        [ "$word" != read ] || { [ -f "$document" ] && [ "$(checksum <"$document")" = "$sum" ]; } || echo "$test"
    done <"$1/tests"
}

# forget_outdated_tests FOLDER: the next run then calls the runner again, which repeats only these tests.
forget_outdated_tests() {
    local tests
    tests=$(outdated_tests "$1")
    [ -n "$tests" ] || return 0
    failed_tests "$1" | grep -xF -- "$tests" >>"$1/repeated" || true
    rm -f "$1/totals"
    [ ! -e "$1/steps" ] || sed -i '\| tests/cluster/run |d' "$1/steps"
    awk 'NR == FNR { outdated[$1]; next } !($2 in outdated) || $1 == "planned"' - "$1/tests" <<<"$tests" >"$1/tests.new"
    mv "$1/tests.new" "$1/tests"
}

# is_finished FOLDER
is_finished() {
    [ -s "$1/totals" ] || return 1
    [ ! -e "$1/tests" ] || [ -z "$(outdated_tests "$1")" ]
}

# unfinished_suites SUITE...
unfinished_suites() {
    local suite
    for suite; do
        is_finished "${journals[$suite]}" || echo "$suite"
    done
}

# unfinished_tests FOLDER [INDENT]: the planned tests that have no valid result.
unfinished_tests() {
    [ -e "$1/tests" ] || return 0
    {
        awk '$1 == "planned" { left[$2] } $1 !~ /^(planned|read)$/ { delete left[$2] }
            END { for (test in left) print test }' "$1/tests"
        outdated_tests "$1"
    } | LC_ALL=C sort -u | sed "s/^/${2:-}/"
}

# failed_tests FOLDER
failed_tests() {
    [ ! -e "$1/tests" ] || awk '$1 ~ /^(failed|timeout|error)$/ { print $2 }' "$1/tests" | LC_ALL=C sort -u
}

# print_row SUITE: its commit, duration and totals, or what it has not yet run.
print_row() {
    local folder=${journals[$1]} commit=- duration=- state="not yet run" seconds sum=0 tests
    if [ -e "$folder/seconds" ]; then
        while read -r seconds; do sum=$((sum + seconds)); done <"$folder/seconds"
        printf -v duration '%d:%02d' "$((sum / 60))" "$((sum % 60))"
    fi
    if is_finished "$folder"; then
        read -r commit <"$folder/commit"
        read -r state <"$folder/totals"
    elif [ -e "$folder/tests" ] && tests=$(unfinished_tests "$folder" | grep -c .); then
        state+=": $tests of its tests"
    elif [ -s "$folder/steps" ]; then
        state+=": all except $(wc -l <"$folder/steps") of its commands"
    fi
    printf '%-16s %-9s %7s  %s\n' "$1" "$commit" "$duration" "$state"
}

# print_table counts|names SUITE...: the results on this tree. `names` also lists the unfinished tests.
print_table() {
    local suite folder
    echo "suite            commit      min:s  totals"
    for suite in "${@:2}"; do
        print_row "$suite"
        [ "$1" = counts ] || unfinished_tests "${journals[$suite]}" "    "
    done
    for suite in "${@:2}"; do
        folder=${journals[$suite]}
        ! grep -qsE '^([0-9]+ [1-9]|(failed|timeout|error) )' "$folder/steps" "$folder/tests" ||
            echo "$suite has failures; see $folder/log"
        [ ! -s "$folder/repeated" ] ||
            echo "$suite has repeated these failed tests after a document changed: $(sort -u "$folder/repeated" | paste -sd ' ')"
    done
    if [ -z "$(unfinished_suites "${@:2}")" ]; then
        echo "== every suite has run on this tree, with the seed $(<"$journal/seed")"
    else
        echo "== some suites have not yet run on this tree; continue with: scripts/test --all${PAXFS_RELEASE:+ --release}"
    fi
}

# keep_failed_seeds RUN: add each failed test in the folder RUN to tests/seeds, once. The mutants always use the default
# seed, the tests on hosts have no entries there, and a name with "@" has a kept seed already.
keep_failed_seeds() {
    local folder suite test
    for folder in "$1"/*-*; do
        [ -e "$folder/tests" ] || continue
        suite=${folder##*/} && suite=${suite%-*}
        [[ ! $suite =~ ^(mutants-.*|install|packaging|unattended|containers|arm64|structure|exhaust)$ ]] || continue
        for test in $(failed_tests "$folder"); do
            test=${test%_second_half}
            [[ ! $test =~ @|^sim_found$ ]] || continue
            ! grep -qsxF "$test" "$1/kept" || continue
            echo "$test" >>"$1/kept"
            echo "$test $(<"$1/seed") # failed in the suite $suite" >>tests/seeds
            echo "added to tests/seeds: $test $(<"$1/seed"); commit that line with the fix"
        done
    done
}
