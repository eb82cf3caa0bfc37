# An image with one static binary. Build it from the root of the repository:
#
#   docker build -f deploy/Dockerfile -t clusterluck .
#
# The target "service" is the image of examples/carts, for deploy/service:
#
#   docker build -f deploy/Dockerfile --target service -t carts .
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /clusterluck ./cmd/clusterluck \
    && sh scripts/notices.sh ./cmd/clusterluck >/THIRD_PARTY_NOTICES \
    && mkdir -m 0700 /data

FROM build AS build-service
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /service ./examples/carts \
    && sh scripts/notices.sh ./cmd/clusterluck ./examples/carts >/THIRD_PARTY_NOTICES

# The command is included for "kubectl exec".
FROM scratch AS service
COPY --from=build-service /clusterluck /service /
COPY --from=build-service /src/LICENSE /THIRD_PARTY_NOTICES /licenses/
USER 65532:65532
EXPOSE 7022 7080
ENTRYPOINT ["/service"]

FROM scratch
COPY --from=build /clusterluck /clusterluck
COPY --from=build /src/LICENSE /THIRD_PARTY_NOTICES /licenses/
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
VOLUME /data
EXPOSE 7022 7080
ENTRYPOINT ["/clusterluck"]
CMD ["serve", "--host", "0.0.0.0", "--http", "0.0.0.0:7080", "--data-dir", "/data", "--cookie-file", "/run/secrets/cookie"]
