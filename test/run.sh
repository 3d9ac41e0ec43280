#!/usr/bin/env bash
# `npm test` runs every suite, including those on a real Swarm, and requires only Node.js and root.
# Long test variants are divided into groups, called turns, and the commit hash selects one turn.
# `npm run test:all` runs all turns. The last line of output is `N passed, N failed`.
# `npm test -- PART...` runs only some of the parts that are listed below.
set -euo pipefail
cd "$(dirname "$0")/.."
bash test/bootstrap.sh

PARTS='check page simulation integration versions life swarm'
selected=${*:-$PARTS}
for part in $selected; do
  [[ " $PARTS " = *" $part "* ]] || { echo "Unknown part \"$part\". Choose from: $PARTS" >&2 && exit 2; }
done
skips() { [[ " $selected " != *" $1 "* ]]; }

TURNS=5
commit=$(git rev-parse --short=7 HEAD 2> /dev/null || echo 0)
export PGSWARM_TURN=${PGSWARM_TURN:-$((16#$commit % TURNS + 1))}
echo "Long tests: turn $PGSWARM_TURN (PGSWARM_TURN=1 to $TURNS, or all)"

# The web UI tests need a browser, and the WAL archive commands need socat.
if ! { command -v chromium && command -v socat && command -v git && command -v mkfs.xfs &&
  command -v debugfs; } > /dev/null &&
  [ "$(id -u)" = 0 ] && command -v apt-get > /dev/null; then
  apt-get update -qq || true
  apt-get install -y -qq --no-install-recommends chromium socat git xfsprogs e2fsprogs > /dev/null || true
fi

# Prometheus tests the alert rules and scrapes the metrics. Unpack the package instead of installing
# it, so that no service is started.
prometheus=.build/prometheus
if ! command -v prometheus > /dev/null && [ ! -x $prometheus/usr/bin/promtool ] && command -v apt-get > /dev/null; then
  mkdir -p $prometheus
  (
    cd $prometheus
    apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }
    # Debian 13 has promtool in a separate package.
    if apt-cache show promtool | grep -q .; then apt-get download -qq promtool; fi
    for package in *.deb; do dpkg -x "$package" . && rm "$package"; done
  ) 2> /dev/null || true
fi

bash test/object-stores.sh

status=0
# Discard the results and caches of earlier runs.
rm -rf .build/{summaries,failures,failed-files,unsteady,logs,prettier,eslint,tsc-page}
mkdir -p .build/logs
now=$SECONDS
took() { # WHAT
  echo "$((SECONDS - now)) s: $1" | tee -a .build/logs/times
  now=$SECONDS
}

# `npm ci` also builds the program, so rebuild only if the build is missing or outdated.
if [ ! -e dist/main.js ] || [ -n "$(find src tsconfig*.json -newer dist/main.js -print -quit)" ]; then
  npm run --silent build
fi
# Each lab is a three-node Swarm. The first lab downloads its images while the fast tests run.
labs=(test)
skips swarm || labs+=(test2)
npm run --silent lab -- up --name "${labs[0]}" > .build/logs/labs 2>&1 &
building=$!

skips check || bash test/check.sh || status=1
took 'checks and fast tests'

suite() { # NAME SPEC...
  PGSWARM_SUITE=$1 npx --no-install mocha --no-config --extension ts --forbid-only --timeout 120000 \
    --require ./test/support/typescript.cjs --reporter test/support/reporter.cjs "${@:2}"
}
export -f suite

# Two web UI tests have time limits, which they can miss while an image is being built.
wait $building || { cat .build/logs/labs && exit 1; }
skips page || suite page 'test/page/*.test.ts' || status=1
took 'startup of the first lab and web UI tests'

# The simulation is CPU-bound, so run it at the lowest priority. A nice value applies only within a
# session, so the priority of the autogroup must be lowered too (see sched(7)).
seeds=100
export PGSWARM_SIM_FROM=$(((${PGSWARM_TURN/all/1} - 1) * seeds + 1))
simulation=
if ! skips simulation; then
  PGSWARM_SIM_SEEDS=$seeds TS_NODE_PROJECT=test/sim/tsconfig.json setsid bash -c '
    renice -n 19 $$ > /dev/null
    echo 19 2> /dev/null > /proc/self/autogroup
    suite simulation "test/sim/*.test.ts"' > .build/logs/simulation 2>&1 &
  simulation=$!
  trap 'kill -- -$simulation 2> /dev/null || true' EXIT
fi

# The adapter tests use the first lab's Swarm.
(
  eval "$(npm run --silent lab -- env --name test)"
  skips integration || PGSWARM_SUITE=integration bash test/integration.sh || status=1
  skips versions || [ "$PGSWARM_TURN" != all ] || bash test/other-versions.sh || status=1
  exit "$status"
) || status=1
took 'real PostgreSQL'
# Start the remaining labs as late as possible, because even idle labs consume resources.
for lab in "${labs[@]:1}"; do npm run --silent lab -- up --name "$lab" --image existing; done >> .build/logs/labs 2>&1 &
building=$!
# The worker ID determines the port range, so use an ID that no earlier suite has used.
skips life || MOCHA_WORKER_ID=7 PGSWARM_DIST=dist suite life 'test/life/*.test.ts' || status=1
wait $building || { cat .build/logs/labs && exit 1; }
took 'lifecycle tests and startup of the other labs'

end_to_end() { # LAB FILE [again]
  PGSWARM_TEST_LAB=$1 PGSWARM_TEST_IMAGE=existing suite "e2e-$(basename "$2" .test.ts)${3:+-$3}" "$2"
}
export -f end_to_end
# Run the longest files first, each in the next available lab.
skips swarm || {
  ls test/e2e/{documented-,tutorial}*.test.ts
  ls -S test/e2e/*.test.ts | grep -vE '/(documented-|tutorial)'
} |
  LABS="${labs[*]}" xargs -P ${#labs[@]} -n 1 --process-slot-var=SLOT bash -c '
    labs=($LABS) log=.build/logs/$(basename "$0" .test.ts)
    end_to_end "${labs[$SLOT]}" "$0" > "$log" 2>&1 || echo "$0" >> .build/logs/failed
    cat "$log"'
took 'real Swarms'
if [ -n "$simulation" ]; then
  wait $simulation || status=1
  cat .build/logs/simulation
fi
took 'the rest of the simulation'

# Concurrent Swarms compete for CPU time, which can make a cluster unavailable. Retry each failed
# file once with no other lab running. The lab is recreated first, because a failed test may have
# damaged it. If the retry passes, the run succeeds and the summary lists the file as flaky.
if [ -e .build/logs/failed ]; then
  mkdir -p .build/unsteady
  for lab in "${labs[@]}"; do npm run --silent lab -- down --name "$lab"; done
  npm run --silent lab -- up --name "${labs[0]}" --image existing >> .build/logs/labs 2>&1
  while read -r file <&3; do
    name=$(basename "$file" .test.ts)
    [ ! -d ".build/e2e/$name" ] || cp -r ".build/e2e/$name" ".build/unsteady/$name.logs"
    if end_to_end "${labs[0]}" "$file" again; then
      mv ".build/failures/e2e-$name" ".build/unsteady/$name" || status=1
    else
      status=1
    fi
    mv ".build/summaries/e2e-$name-again" ".build/summaries/e2e-$name" || status=1
  done 3< .build/logs/failed
  took 'retries of failed files'
fi

# Stop the labs, unless PGSWARM_KEEP_LAB is set to investigate a failure.
if [ -z "${PGSWARM_KEEP_LAB:-}" ]; then
  for lab in "${labs[@]}"; do npm run --silent lab -- down --name "$lab"; done
fi
(
  cd .build
  grep -H . summaries/*
  cat logs/times
  cat failures/*
  for each in unsteady/*; do
    [ ! -f "$each" ] || { echo "Flaky: failed once, then passed (.build/$each*):" && cat "$each"; }
  done
)
awk '{ passed += $1; failed += $3; skipped += $5 }
  END { printf "%d passed, %d failed", passed, failed
        if (skipped) printf ", %d skipped", skipped
        print "" }' .build/summaries/*
exit "$status"
