# shellcheck shell=bash
# The environment of the gate and of the release check, and how both run their phases.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI=true
export PATH=$PATH:~/uv/bin
unset PYTHONDONTWRITEBYTECODE # otherwise each process that a test starts compiles all modules again

# The real programs go to .clients/, not to the user's cache. uv keeps its own cache.
export UV_CACHE_DIR=${UV_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/uv}
export XDG_CACHE_HOME=$PWD/.clients/cache
export HA_RELEASES=${HA_RELEASES:-none} # packages only
export PATH=$PWD/.clients/etcd:$PATH    # the manual's examples call etcdctl

# The tests are bound by the processor. Debian builds its Python with profile-guided optimization, and pyenv does not.
if [[ -x /usr/bin/python3 ]] && /usr/bin/python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
    export UV_PYTHON=${UV_PYTHON:-/usr/bin/python3}
fi

# Runs the tests that match the marker expression $1, outside of tests/release.
# A real cluster with fast timings loses its Leases when it gets less than a core. So those tests run one at a time,
# and the simulations use what they leave. The heavy ones leave little, and have the machine to themselves.
run_slow_tests() {
    local pytest=(.venv/bin/pytest --durations 40 --ignore tests/release) code=0 log background_pid
    uv sync --quiet --group browser
    "${pytest[@]}" -m "$1 and not background and heavy" tests/e2e || code=$?

    log=$(mktemp)
    .ci/in-background "${pytest[@]}" -n auto --dist worksteal -m "$1 and background" --timeout 900 &>"$log" &
    background_pid=$!
    trap 'kill -- -$background_pid; exit 130' INT TERM
    "${pytest[@]}" -m "$1 and not background and not heavy" tests/e2e || code=$?
    wait "$background_pid" || code=$?
    cat "$log"
    rm "$log"
    return "$code"
}

# Calls phase_NAME for each argument, or else for each name in $phases. Only a failed installation ends the run early.
run_phases() {
    local phase begun code failed=0 summary=()
    (($#)) || set -- "${phases[@]:?}"
    for phase; do
        if ! declare -F "phase_$phase" >/dev/null; then
            echo "$0: unknown phase '$phase'; allowed: ${phases[*]}" >&2
            exit 2
        fi
    done
    for phase; do
        echo "== $phase"
        begun=$SECONDS
        set +e # a condition such as `||` would switch off `set -e` within the phase
        (
            set -e
            "phase_$phase"
        )
        code=$?
        set -e
        summary+=("$(printf '%5d s  %s' $((SECONDS - begun)) "$phase")")
        if ((code)); then
            failed=$code
            summary[-1]+=": FAILED"
            [[ $phase != install && $code != 130 ]] || break
        fi
    done
    printf '%s\n' "Time of each phase:" "${summary[@]}"
    printf '%5d s  in all\n' "$SECONDS"
    [[ -d ${HA_HISTORIES:-../shared/histories} ]] || echo "NOT CHECKED: the public histories of other checkers; set HA_HISTORIES"
    exit "$failed"
}
