#!/usr/bin/env bash
# Starts a three-node cluster of the last release on loopback, and upgrades it to the
# working tree one node at a time, over the same data directories. Exits 1 if a
# node or a client of either version fails, misses a change, or disagrees about
# the owners of keys. It then does the same with a cluster that has
# forgotten a former member. Finally it runs each release's command against each
# release's nodes, with a store, a pool and entities, and compares the answers.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/released.sh

# The process ID and the port of node X are in $dir/X.pid and $dir/X.port.
dir=$tmp
cleanup() {
	local status=$? pids
	[ $status = 0 ] || tail -n 5 "$dir"/*.log >&2 2>/dev/null || true
	pids=$(jobs -pr)
	# shellcheck disable=SC2086 # one word for each process
	[ -z "$pids" ] || { kill -9 $pids && wait; } 2>/dev/null || true
	rm -rf "$tmp"
}
trap cleanup EXIT

# ask old|new NODE ARGUMENT... runs the client of that version against a node.
ask() {
	env -i HOME="$dir" "$tmp/$1" -H 127.0.0.1 -p "$(cat "$dir/$2.port")" --timeout 30s "${@:3}" </dev/null ||
		die "the $1 client failed on node $2: ${*:3}"
}

addr() { echo "127.0.0.1:$(cat "$dir/$1.port")"; }

# start old|new NODE FLAG... starts a node, on its previous port if it had one.
start() {
	local port
	port=$(cat "$dir/$2.port" 2>/dev/null || echo 0)
	: >"$dir/$2.log"
	env -i HOME="$dir" "$tmp/$1" serve --id "$2" --host 127.0.0.1 --port "$port" --http off \
		--data-dir "$dir/$2" --zone "zone-$2" "${@:3}" </dev/null >>"$dir/$2.log" 2>&1 &
	await_port "$@"
}

# await_port old|new NODE records the process that has just started, and the port in its log.
await_port() {
	local port
	echo $! >"$dir/$2.pid"
	for _ in {1..300}; do
		port=$(sed -nE '/listen/ { s/.*127\.0\.0\.1:([0-9]+).*/\1/p; q; }' "$dir/$2.log")
		[ -z "$port" ] && kill -0 $! 2>/dev/null || break
		sleep 0.1
	done
	[ -n "$port" ] || die "the $1 node $2 did not start"
	echo "$port" >"$dir/$2.port"
}

stop() {
	local pid
	pid=$(cat "$dir/$1.pid")
	kill "$pid" || die "node $1 has exited"
	for _ in {1..300}; do
		kill -0 "$pid" 2>/dev/null || { wait "$pid" && return; } || die "node $1 exited with an error"
		sleep 0.1
	done
	die "node $1 did not stop"
}

# expect WEIGHTS NODE... checks that both clients read these weights from each
# node, and the same owners of all keys as when the ring last had these weights.
expect() {
	local want=$1 node client got
	shift
	for node; do
		[ $# = 1 ] || ask old "$node" wait --nodes $# --agree >/dev/null
		for client in old new; do
			got=$(ask $client "$node" weights | grep -Eo '"[a-z]": *[0-9]+' | tr -d '" ' | sort | xargs)
			[ "$got" = "$want" ] || die "node $node gave the $client client the weights $got, want $want"
			ask $client "$node" owners --file "$tmp/keys" -o ndjson | grep -Eo '"owners":\[[^]]+\]' >"$dir/got"
			[ -f "$dir/$want" ] || cp "$dir/got" "$dir/$want"
			cmp -s "$dir/got" "$dir/$want" || die "node $node gave the $client client different owners"
		done
	done
}

# reweigh old|new NODE TARGET WEIGHT changes a weight through a node.
reweigh() { ask "$1" "$2" update "$3" 127.0.0.1 "$(cat "$dir/$3.port")" "$4" >/dev/null; }

# forget old|new NODE MEMBER... makes a node leave through the client of that
# version, and waits until the members have collected its tombstone.
forget() {
	local member
	ask "$1" "$2" leave >/dev/null
	stop "$2"
	for member in "${@:3}"; do
		for _ in {1..300}; do
			ask "$1" "$member" why "$2" -o json >"$dir/why"
			grep -q '"state": *"unheard"' "$dir/why" && continue 2
			sleep 0.1
		done
		die "node $member did not forget node $2"
	done
}

# start_service old|new NODE starts the program integration/testdata/mixed, with the node a as its seed.
start_service() {
	local port seed=
	port=$(cat "$dir/$2.port" 2>/dev/null || echo 0)
	[ "$2" = a ] || seed=$(addr a)
	: >"$dir/$2.log"
	env -i HOME="$dir" CLUSTERLUCK_ID="$2" CLUSTERLUCK_HOST=127.0.0.1 CLUSTERLUCK_PORT="$port" CLUSTERLUCK_HTTP=off \
		CLUSTERLUCK_DATA_DIR="$dir/$2" CLUSTERLUCK_ZONE="zone-$2" CLUSTERLUCK_MEET="$seed" CLUSTERLUCK_INSECURE=true \
		"$tmp/$1-service" "$dir/entities.db" </dev/null >>"$dir/$2.log" 2>&1 &
	await_port "$@"
}

# await_ready NODE waits until a service has started its servers and its hosts.
await_ready() {
	for _ in {1..300}; do
		grep -qx ready "$dir/$1.log" && return
		sleep 0.1
	done
	die "node $1 did not become ready"
}

# answers old|new NODE prints the exit code of each command of that version, and the facts in its answer.
answers() {
	answer() {
		local code=0
		env -i HOME="$dir" "$tmp/$1" -H 127.0.0.1 -p "$(cat "$dir/$2.port")" --insecure "${@:4}" </dev/null >"$dir/answer" 2>"$dir/stderr" || code=$?
		echo "${*:4}: exit $code" | sed "s|$tmp/||"
		{ grep -Eo "$3" "$dir/answer" || true; } | tr -d ' ' | sort
	}
	answer "$1" "$2" '"(id|state|kind|name|pool)": *"[^"]*"|"(agree|owns|copies)": *[a-z0-9.]+' status -o json
	answer "$1" "$2" '"type": *"(replicated-(missing|no-quorum|absent)|no-host|empty-pool|dead-server)"' check -o json | uniq
	answer "$1" "$2" '"key":"[^"]*"|"owners":\[[^]]+\]' owners --file "$tmp/keys" -o ndjson
	answer "$1" "$2" '"(moved|weight)": *[0-9.]+' plan remove c -o json
	answer "$1" "$2" '.*can restart now' wait --restart b --timeout 3s
	answer "$1" "$2" '"key":"[^"]*"|"values":\[.*\]' store export kv
	answer "$1" "$2" '"key":"[^"]*","state":[0-9]+' entity export account cart
}

# compare STATE VERSION NODE... checks that both commands get the same answers from the nodes as those of any earlier
# version did in that state.
compare() {
	local node client
	for node in "${@:3}"; do
		for client in old new; do
			answers $client "$node" >"$dir/got"
			[ -f "$tmp/$1" ] || cp "$dir/got" "$tmp/$1"
			diff "$tmp/$1" "$dir/got" >&2 || die "$1: the $client command gets other answers from node $node of the $2 cluster"
		done
	done
}

# wants STATE LINE... checks the answers that all pairs share, so that they cannot agree on a failure.
wants() {
	local line
	for line in "${@:2}"; do
		grep -qxF -- "$line" "$tmp/$1" || die "$1: the answers lack the line $line"
	done
}

step() { echo "${release:0:7}: $*"; }

seq -f 'key-%g' 300 >"$tmp/keys"
build . clusterluck "$tmp/new"
build "$tmp/release" clusterluck "$tmp/old"
program=integration/testdata/mixed
rm -rf "${tmp:?}/release/$program"
mkdir -p "$tmp/release/$program"
cp $program/*.go "$tmp/release/$program"
go build -buildvcs=false -o "$tmp/new-service" ./$program || die "cannot build $program"
go -C "$tmp/release" build -buildvcs=false -o "$tmp/old-service" ./$program || die "cannot build $program in the release"
dir=$tmp/run
mkdir "$dir"

step "old nodes form a cluster"
start old a --ring upgrade --weight 1
start old b --weight 2 --meet "$(addr a)"
start old c --weight 3 --meet "$(addr a)"
expect "a:1 b:2 c:3" a b c

step "a new node reads an old data directory while no peer is up"
stop a
stop b
stop c
start new a
expect "a:1 b:2 c:3" a
start old b
start old c
expect "a:1 b:2 c:3" a b c

step "nodes of both versions change the ring"
reweigh old a b 4
expect "a:1 b:4 c:3" a b c
reweigh new b a 5
expect "a:5 b:4 c:3" a b c

step "a new node joins through an old one, and an old node through a new one"
start new d --weight 6 --meet "$(addr b)"
start old e --weight 7 --meet "$(addr a)"
expect "a:5 b:4 c:3 d:6 e:7" a b c d e

step "each version removes a node of the other"
ask old b remove d 127.0.0.1 "$(cat "$dir/d.port")" >/dev/null
expect "a:5 b:4 c:3 e:7" a b c e
ask old a plan remove e >/dev/null
ask new a commit --yes >/dev/null
expect "a:5 b:4 c:3" a b c
stop d
stop e

step "the remaining nodes are upgraded, and learn the changes made meanwhile"
stop b
reweigh new c a 1
start new b
expect "a:1 b:4 c:3" a b c
stop c
reweigh new a b 2
start new c
expect "a:1 b:2 c:3" a b c
ask old a check >/dev/null
ask new a check >/dev/null
stop a
stop b
stop c

dir=$tmp/collected
mkdir "$dir"
forgetting=(--forget-after 1s)

step "old nodes collect a tombstone"
start old a --ring upgrade --weight 1 "${forgetting[@]}"
start old b --weight 2 --meet "$(addr a)" "${forgetting[@]}"
start old c --weight 3 --meet "$(addr a)" "${forgetting[@]}"
start old d --weight 4 --meet "$(addr a)" "${forgetting[@]}"
expect "a:1 b:2 c:3 d:4" a b c d
forget old d a b c
expect "a:1 b:2 c:3" a b c

step "that cluster is upgraded, and collects again after each node"
for upgraded in a:e:new b:f:old c:g:new; do
	IFS=: read -r member visitor version <<<"$upgraded"
	stop "$member"
	start new "$member" "${forgetting[@]}"
	expect "a:1 b:2 c:3" a b c
	start "$version" "$visitor" --weight 4 --meet "$(addr c)" "${forgetting[@]}"
	expect "a:1 b:2 c:3 $visitor:4" a b c "$visitor"
	forget "$version" "$visitor" a b c
	expect "a:1 b:2 c:3" a b c
done
ask old a check >/dev/null
ask new a check >/dev/null
stop a
stop b
stop c

for versions in old,old,old new,new,new old,new,old; do
	step "both commands agree on a service of $versions nodes, healthy and with a replica missing"
	IFS=, read -r a b c <<<"$versions"
	dir=$tmp/$versions
	mkdir "$dir"
	start_service "$a" a
	start_service "$b" b
	start_service "$c" c
	ask old a --insecure wait --nodes 3 --agree >/dev/null
	for node in a b c; do await_ready $node; done
	ask old a --insecure store create kv --copies 3 >/dev/null
	ask old a --insecure wait --nodes 3 --settled >/dev/null
	for n in 1 2 3 4 5 6; do
		ask old a --insecure store set kv "key-$n" "value-$n" >/dev/null
		ask new b --insecure entity call account "key-$n" add $n >/dev/null
		ask old b --insecure entity call cart "key-$n" add $n >/dev/null
	done
	ask new a --insecure entity call account key-2 pay '"key-1"' >/dev/null
	ask new a --insecure drain b >/dev/null # its states in memory would otherwise decide whether it can restart
	ask new a --insecure wait --restart b >/dev/null
	compare healthy "$versions" a b

	stop c
	ask new a --insecure wait --nodes 2 --agree >/dev/null
	compare missing "$versions" a b
	stop b
	pid=$(cat "$dir/a.pid")
	{ kill -9 "$pid" && wait "$pid"; } 2>/dev/null || true # the last host would wait for a receiver of its states
done
exported=('store export kv: exit 0' 'entity export account cart: exit 0' '"key":"key-6"' '"key":"key-1","state":2')
wants healthy "${exported[@]}" 'check -o json: exit 0' 'wait --restart b --timeout 3s: exit 0' 'plan remove c -o json: exit 0'
wants missing "${exported[@]}" '"type":"replicated-missing"' 'wait --restart b --timeout 3s: exit 7'
