FROM rust:1-bookworm AS build
# Embeds the list of crates, which vulnerability scanners read.
RUN cargo install --locked cargo-auditable@0.7.8
WORKDIR /source
COPY . .
RUN cargo auditable build --locked --profile dist --package etcd --package etcdctl --package etcdutl \
    && install -D --strip -t /programs target/dist/etcd target/dist/etcdctl target/dist/etcdutl

FROM debian:bookworm-slim
RUN groupadd --gid 2379 etcd \
    && useradd --uid 2379 --gid etcd --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd \
    && install -d -m 700 -o etcd -g etcd /var/lib/etcd
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /programs/ /usr/local/bin/
COPY LICENSE /usr/share/doc/etch/

# Commands and volumes made for etcd's image keep working: the user is root, there is no entry
# point, and no ETCD_ variable is set that could conflict with a flag.
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
