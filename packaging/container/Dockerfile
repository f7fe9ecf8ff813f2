# The context is the unpacked hansom-VERSION-linux-ARCH.tar.gz: docker build --file container/Dockerfile .
FROM scratch
COPY hansom /usr/bin/hansom
COPY container/ca-certificates.crt /etc/ssl/certs/
COPY LICENSE THIRD-PARTY.txt /usr/share/doc/hansom/
# A new volume gets the owner of the folder on which it is mounted.
COPY --chown=65532:65532 container/empty /etc/hansom
COPY --chown=65532:65532 container/empty /var/lib/hansom
COPY --chown=65532:65532 container/empty /var/backups/hansom
USER 65532:65532
ENV HANSOM_DATA_DIR=/var/lib/hansom/data HANSOM_HTTP=0.0.0.0:8001
# Clients, emergencies, and other nodes.
EXPOSE 8001 9001 7101
ENTRYPOINT ["/usr/bin/hansom"]
CMD ["node", "--config", "/etc/hansom/hansom.toml"]
