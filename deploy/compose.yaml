# Three nodes of clusterluck. They need the image of the Dockerfile, and two secrets:
#
#   mkdir -m 700 secrets
#   for f in cookie token; do docker run --rm clusterluck cookie new >secrets/$f; done
#   chmod 644 secrets/*
#   docker compose up -d --wait
#
# docs/how-to/deploy-with-docker.md explains these steps.
name: clusterluck

x-node: &node
  image: clusterluck
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  stop_grace_period: 20s
  secrets: [cookie, token]
  environment:
    CLUSTERLUCK_MEET: a:7022,b:7022,c:7022
    CLUSTERLUCK_HTTP_TOKEN_FILE: /run/secrets/token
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

# Compose would take a name of one letter for a drive of Windows.
volumes:
  data-a:
  data-b:
  data-c:

# Compose mounts a secret with the file's own owner and mode, so only the directory keeps it private.
secrets:
  cookie: {file: secrets/cookie}
  token: {file: secrets/token}
