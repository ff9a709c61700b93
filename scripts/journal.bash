# shellcheck shell=bash
# The journal of `scripts/test --all`, which lets an interrupted run continue. Source this file from the top of the
# checkout. Each state of the source tree has a folder in build/journal, with these files:
#
#   seed           the seed of the run
#   kept           the failed tests that have been added to tests/seeds
#   SUITE.log      the output of the suite
#   SUITE.tests    "planned TEST" and "RESULT TEST", as in tests/cluster/support/journal.py
#   SUITE.steps    "PASSED FAILED SKIPPED COMMAND" for each finished command of the suite
#   SUITE.totals   the suite's last line, once all its commands have finished
#
# The failure of a Python test, a named mutant or a C program is final, so it cannot pass through repetition. Other
# tests have a result only when their command has finished.

# Print the folder for the present contents of the tree. Commits do not matter. Neither do tests/seeds, which a run
# extends, and untracked files at the top, such as the log of a run.
journal_of_tree() {
    local git=(git -c safe.directory="$PWD") file digest
    "${git[@]}" rev-parse --git-dir >/dev/null || return 1
    digest=$({ "${git[@]}" ls-files -z && "${git[@]}" ls-files -z --others --exclude-standard -- '*/*'; } |
        LC_ALL=C sort -zu | while IFS= read -r -d '' file; do
        [ "$file" = tests/seeds ] || [ ! -f "$file" ] || printf '%s\0' "$file"
    done | xargs -0 sha256sum -- | sha256sum)
    echo "build/journal/${digest:0:16}"
}

# Print the processes that have the lock open.
journal_users() {
    { find /proc/[0-9]*/fd -lname "$PWD/build/journal/lock" 2>/dev/null || true; } | cut -d / -f 3 | sort -nu | paste -sd ' '
}

# unfinished_suites JOURNAL SUITE...
unfinished_suites() {
    local suite
    for suite in "${@:2}"; do
        [ -s "$1/$suite.totals" ] || echo "$suite"
    done
}

# unfinished_tests JOURNAL SUITE: the planned tests that have no result.
unfinished_tests() {
    [ ! -e "$1/$2.tests" ] ||
        awk '$1 == "planned" { left[$2] } $1 != "planned" { delete left[$2] } END { for (t in left) print t }' \
            "$1/$2.tests" | LC_ALL=C sort
}

# failed_tests JOURNAL SUITE
failed_tests() {
    [ ! -e "$1/$2.tests" ] || awk '$1 ~ /^(failed|timeout|error)$/ { print $2 }' "$1/$2.tests" | LC_ALL=C sort -u
}

# print_remaining JOURNAL counts|names SUITE...: what has not run, and what has failed.
print_remaining() {
    local journal=$1 detail=$2 suite tests unfinished
    shift 2
    mapfile -t unfinished < <(unfinished_suites "$journal" "$@")
    if [ "${#unfinished[@]}" -eq 0 ]; then
        echo "== every suite has run on this tree, with the seed $(<"$journal/seed")"
    else
        echo "== not yet run on this tree; continue with: scripts/test --all"
    fi
    for suite in "${unfinished[@]}"; do
        mapfile -t tests < <(unfinished_tests "$journal" "$suite")
        if [ "${#tests[@]}" -gt 0 ]; then
            echo "$suite: ${#tests[@]} tests"
            [ "$detail" = counts ] || printf '    %s\n' "${tests[@]}"
        elif [ -s "$journal/$suite.steps" ]; then
            echo "$suite: all except $(wc -l <"$journal/$suite.steps") of its commands"
        else
            echo "$suite"
        fi
    done
    for suite; do
        ! grep -qsE '^[0-9]+ [1-9]' "$journal/$suite.steps" && [ -z "$(failed_tests "$journal" "$suite")" ] ||
            echo "$suite has failures; see $journal/$suite.log"
    done
}

# keep_failed_seeds JOURNAL SUITE...: add each failed test to tests/seeds, once. The mutants always use the default
# seed, the tests on hosts have no entries there, and a name with "@" has a kept seed already.
keep_failed_seeds() {
    local journal=$1 suite test
    for suite in "${@:2}"; do
        [[ ! $suite =~ ^(mutants-.*|install|packaging|unattended|containers|arm64)$ ]] || continue
        for test in $(failed_tests "$journal" "$suite"); do
            test=${test%_second_half}
            [[ ! $test =~ @|^(structure|exhaust)_[a-z_]*$|^sim_found$ ]] || continue
            ! grep -qsxF "$test" "$journal/kept" || continue
            echo "$test" >>"$journal/kept"
            echo "$test $(<"$journal/seed") # failed in the suite $suite" >>tests/seeds
            echo "added to tests/seeds: $test $(<"$journal/seed"); commit that line with the fix"
        done
    done
}
