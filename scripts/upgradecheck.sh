#!/usr/bin/env bash
# Starts a three-node cluster of the last release on loopback, and upgrades it to the
# working tree one node at a time, over the same data directories. Exits 1 if a
# node or a client of either version fails, misses a change, or disagrees about
# the owners of keys. It then does the same with a cluster that has
# forgotten a former member.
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

step() { echo "${release:0:7}: $*"; }

seq -f 'key-%g' 300 >"$tmp/keys"
build . clusterluck "$tmp/new"
build "$tmp/release" clusterluck "$tmp/old"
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
