#!/usr/bin/env bash
# Regenerates the images in docs/ from the real programs. As root, it installs
# Chromium and pngquant with apt-get if they are missing.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/need.sh

need chromium chromium
need pngquant pngquant
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# The live page. The test starts a cluster, and fails unless the page shows it as healthy.
BROWSER_SCREENSHOTS=$tmp go test -count=1 -tags browser -run '^TestBrowserShowsHealthyPools$' ./cmd/clusterluck
# The root module's zip file includes docs/, and a small palette saves two thirds of the size.
pngquant --nofs --strip --force --output docs/live-page.png 32 "$tmp/live-page.png"

# The ring. The test starts three nodes, and runs "clusterluck ring --svg".
go test -count=1 -run '^TestReadmeHasThePictureOfARing$' ./cmd/clusterluck -update-picture

# The plot of goodput, from the data that the benchmark "overload" has recorded.
go -C bench run ./cmd/goodput ../docs/benchmarks/data/overload.csv ../docs/goodput.svg

# The plot of peak load, by the commands in docs/reference/ringbench.md. The empty
# environment keeps the user's settings out of it.
go build -o "$tmp/" ./cmd/ringbench
env -i "$tmp/ringbench" run --nodes 3,10,30,100 --algo ring,jump,rendezvous --only balance -o "$tmp/balance.json" >/dev/null
env -i "$tmp/ringbench" report "$tmp/balance.json" --plot peak -o docs/peak-load.svg
