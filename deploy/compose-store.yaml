# The replicated store kv on three nodes. It needs the image and the secrets of compose.yaml:
#
#   docker compose -f compose-store.yaml up -d
#   docker compose -f compose-store.yaml exec a clusterluck wait --nodes 3 --settled
#   docker compose -f compose-store.yaml exec a clusterluck store set kv cart milk
#
# docs/how-to/deploy-with-docker.md explains these files.
name: kv

x-node: &node
  image: clusterluck
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  stop_grace_period: 20s
  secrets: [cookie, token]
  environment:
    CLUSTERLUCK_STORE: kv
    CLUSTERLUCK_MEET: a:7022,b:7022,c:7022
    CLUSTERLUCK_HTTP_TOKEN_FILE: /run/secrets/token
    TMPDIR: /data # store import keeps a pipe there while it checks it
  healthcheck:
    test: [CMD, clusterluck, ping]
    interval: 5s

# The host name is the node's ID, and must stay with its volume.
services:
  a:
    <<: *node
    hostname: a
    volumes: ["data-a:/data"]
    ports: ["127.0.0.1:7080:7080"] # the live page
  b:
    <<: *node
    hostname: b
    volumes: ["data-b:/data"]
  c:
    <<: *node
    hostname: c
    volumes: ["data-c:/data"]

  # It exits once the store exists, and changes nothing at later starts.
  create:
    image: clusterluck
    command: [store, create, kv, --hostname, a, --cookie-file, /run/secrets/cookie]
    restart: on-failure
    read_only: true
    cap_drop: [ALL]
    secrets: [cookie]
    depends_on: [a, b, c]

# Compose would take a name of one letter for a drive of Windows.
volumes:
  data-a:
  data-b:
  data-c:

# Compose mounts a secret with the file's own owner and mode, so only the directory keeps it private.
secrets:
  cookie: {file: secrets/cookie}
  token: {file: secrets/token}
