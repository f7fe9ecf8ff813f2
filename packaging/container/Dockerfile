# By default, the context is the unpacked hansom-VERSION-linux-ARCH.tar.gz, and no image is pulled:
#   docker build --file container/Dockerfile .
# With ORIGIN=source, the context is a checkout, as in compose.yaml.
ARG ORIGIN=release

FROM scratch AS release
COPY hansom /files/
COPY container /files/container
COPY LICENSE THIRD-PARTY.txt /files/doc/

# For trials only: the dev profile builds in a third of the time, but its nodes are much slower.
FROM docker.io/library/rust:1.95.0-bookworm AS source
WORKDIR /source
COPY . .
RUN RUSTFLAGS='' cargo rustc --locked -p hansom --bin hansom --no-default-features \
        -- -C target-feature=+crt-static -C strip=symbols \
    && mkdir -p /files/container/empty /files/doc \
    && cp target/debug/hansom /files \
    && cp /etc/ssl/certs/ca-certificates.crt /files/container \
    && cp LICENSE /files/doc \
    && rm -r target

FROM ${ORIGIN} AS origin

FROM scratch
COPY --from=origin /files/hansom /usr/bin/hansom
COPY --from=origin /files/container/ca-certificates.crt /etc/ssl/certs/
COPY --from=origin /files/doc /usr/share/doc/hansom
# A new volume gets the owner of the folder on which it is mounted.
COPY --from=origin --chown=65532:65532 /files/container/empty /etc/hansom
COPY --from=origin --chown=65532:65532 /files/container/empty /var/lib/hansom
COPY --from=origin --chown=65532:65532 /files/container/empty /var/backups/hansom
USER 65532:65532
ENV HANSOM_DATA_DIR=/var/lib/hansom/data HANSOM_HTTP=0.0.0.0:8001
# Clients, emergencies, and other nodes.
EXPOSE 8001 9001 7101
ENTRYPOINT ["/usr/bin/hansom"]
CMD ["node", "--config", "/etc/hansom/hansom.toml"]
