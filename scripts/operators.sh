#!/usr/bin/env bash
# operators.sh: write the transcripts of docs/how-to/diagnose-a-partition.md.
#
# It runs five nodes in network namespaces, kills one, cuts one off from the others and
# removes one, asks what an operator would ask, and puts what the commands print below the
# lines of the page that name them. It needs root, and leaves nothing behind. Read the
# difference before you commit it.
set -euo pipefail
cd "$(dirname "$0")/.."

page=docs/how-to/diagnose-a-partition.md
work=$(mktemp -d)
run=clk$$ # begins the name of each namespace
nodes=(a b c d e)
declare -A pid

cleanup() {
	for node in "${!pid[@]}"; do kill "${pid[$node]}" 2>/dev/null || true; done
	wait 2>/dev/null || true
	for node in "${nodes[@]}" ops; do ip netns del "$run$node" 2>/dev/null || true; done
	rm -rf "$work"
}
trap cleanup EXIT

address() { echo "10.77.0.$(($(printf '%d' "'$1") - 96))"; }

# All nodes hang on a bridge in the namespace of the operator, who reaches each of them.
network() {
	ip netns add "${run}ops"
	ip -n "${run}ops" link add name br0 type bridge
	ip -n "${run}ops" addr add 10.77.0.100/24 dev br0
	ip -n "${run}ops" link set br0 up
	for node in "${nodes[@]}"; do
		ip netns add "$run$node"
		ip -n "${run}ops" link add "to-$node" type veth peer name eth0 netns "$run$node"
		ip -n "${run}ops" link set "to-$node" master br0 up
		ip -n "$run$node" addr add "$(address "$node")/24" dev eth0
		ip -n "$run$node" link set eth0 up
		ip -n "$run$node" link set lo up
	done
}

clusterluck() {
	ip netns exec "${run}ops" env -u CLUSTERLUCK_CONFIG XDG_CONFIG_HOME="$work/config" TZ=UTC NO_COLOR=1 "$work/clusterluck" "$@"
}

start() { # a node, which meets the first
	ip netns exec "$run$1" "$work/clusterluck" serve --id "$1" --host "$(address "$1")" \
		--cookie-file "$work/cookie" --meet "$(address a):7022" 2>"$work/$1.log" &
	pid[$1]=$!
}

# cut_off partitions a node from the others. The operator can still reach it.
cut_off() { for other in "${nodes[@]}"; do [ "$other" = "$1" ] || ip -n "$run$1" route add blackhole "$(address "$other")/32"; done; }

# show NAME COMMAND... writes a transcript: complaints are marked with "! ", an exit code
# other than 0 is noted.
show() {
	local name=$1 code=0
	shift
	echo "\$ clusterluck $*" >>"$work/$name.txt"
	clusterluck "$@" >"$work/out" 2>"$work/err" || code=$?
	sed 's/^/! /' "$work/err" >>"$work/out"
	[ $code = 0 ] || echo "[exit $code]" >>"$work/out"
	cat "$work/out" >>"$work/$name.txt"
	echo >>"$work/$name.txt"
}

# steady replaces what differs from run to run: the time of day, round trips, and the
# digests of rings, which stay different if they are.
steady() {
	TZ=UTC awk -v start="$began" '
	function digest(text) {
		if (!(text in names)) names[text] = substr("5c0f1e2a91d4b8e3c72f60ad48be1703", 1 + 8 * (count++ % 4), 8)
		return names[text]
	}
	{
		while (match($0, /20[0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9:]+/)) {
			at = substr($0, RSTART, RLENGTH)
			gsub(/[-:]/, " ", at)
			shown = strftime("%Y-%m-%d %H:%M:%S", mktime(at) - start + 43200) # of 1970
			$0 = substr($0, 1, RSTART - 1) shown substr($0, RSTART + RLENGTH)
		}
		gsub(/1970-01-01/, "2026-01-01")
		gsub(/[ 0-9][0-9]\.[0-9] ms/, " 0.3 ms")
		if (match($0, /  [0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]  /))
			$0 = substr($0, 1, RSTART + 1) digest(substr($0, RSTART + 2, 8)) substr($0, RSTART + 10)
		print
	}'
}

go build -o "$work/clusterluck" ./cmd/clusterluck
network
clusterluck cookie new --file "$work/cookie" 2>/dev/null
clusterluck context add lab -H "$(address a):7022" --cookie-file "$work/cookie"
clusterluck context use lab
began=$(date +%s)
for i in "${!nodes[@]}"; do
	start "${nodes[i]}"
	clusterluck wait --nodes $((i + 1)) --agree >/dev/null
done

{ kill -9 "${pid[d]}" && wait "${pid[d]}"; } 2>/dev/null || true
sleep 2.5

cut_off e
sleep 17
show cut status

show removed plan remove d
show removed commit --yes
sleep 2.5
show differ check
show differ why d

for file in "$work"/*.txt; do # without the empty line at the end
	sed -i '$d' "$file"
	steady <"$file" >"$file.steady"
done
awk -v work="$work" '
/^<!-- transcript: / {
	print; print "```text"
	file = work "/" $3 ".txt.steady"
	while ((getline line < file) > 0) print line
	print "```"
	below = 1; next
}
below && /^```text/ { old = 1 } # the transcript of last time
{ below = 0 }
!old { print }
/^```$/ { old = 0 }' "$page" >"$work/page"
cp "$work/page" "$page"
git --no-pager diff --stat -- "$page"
