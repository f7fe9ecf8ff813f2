# By default, the context is the unpacked hansom-VERSION-linux-ARCH.tar.gz, and no image is pulled:
#   docker build --file container/Dockerfile .
# With `--target source`, the context is a checkout, as in compose.yaml.

FROM scratch AS base
USER 65532:65532
ENV HANSOM_DATA_DIR=/var/lib/hansom/data HANSOM_HTTP=0.0.0.0:8001
# Clients, emergencies, and other nodes.
EXPOSE 8001 9001 7101
ENTRYPOINT ["/usr/bin/hansom"]
CMD ["node", "--config", "/etc/hansom/hansom.toml"]

# For trials only: the dev profile builds in a third of the time, but its nodes are much slower.
FROM docker.io/library/rust:1.100.1-bookworm AS compiler
WORKDIR /source
COPY . .
RUN cargo rustc --locked -p hansom --bin hansom --no-default-features \
        -- -C target-feature=+crt-static -C strip=symbols \
    && mv target/debug/hansom /hansom \
    && rm -r target \
    && mkdir /empty

FROM base AS source
COPY --from=compiler /hansom /usr/bin/hansom
COPY --from=compiler /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=compiler --chown=65532:65532 /empty /etc/hansom
COPY --from=compiler --chown=65532:65532 /empty /var/lib/hansom
COPY --from=compiler --chown=65532:65532 /empty /var/backups/hansom

FROM base AS release
COPY hansom /usr/bin/hansom
COPY container/ca-certificates.crt /etc/ssl/certs/
COPY LICENSE THIRD-PARTY.txt /usr/share/doc/hansom/
# A new volume gets the owner of the folder on which it is mounted.
COPY --chown=65532:65532 container/empty /etc/hansom
COPY --chown=65532:65532 container/empty /var/lib/hansom
COPY --chown=65532:65532 container/empty /var/backups/hansom
