# Packs the files that `cargo xtask dist` has stripped, compressed and laid out.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

# With the name of Fedora's package and a higher epoch, this is an upgrade of it. A removal would
# stop and disable the service.
Name: etcd
Epoch: 1
Version: %{etch_version}
Release: 1.etch
Summary: etch, a replacement for the etcd key-value store
License: Apache-2.0
Provides: etch = %{version}
Provides: user(etcd) group(etcd)
Requires(pre): shadow-utils

%description
The server etcd and the tools etcdctl and etcdutl, written in Rust.

%install
mkdir -p "%{buildroot}/var/lib/etcd"
cp -a "%{_topdir}/SOURCES/." "%{buildroot}"
# An installation without documentation still gets these.
install -D -m 644 -t "%{buildroot}/usr/share/licenses/etcd" "%{buildroot}"/usr/share/doc/etch/*LICENSE*

%pre
getent group etcd >/dev/null || groupadd --system etcd
getent passwd etcd >/dev/null ||
  useradd --system --gid etcd --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd

%preun
if [ "$1" -eq 0 ] && [ -d /run/systemd/system ]; then
  systemctl stop 'etcdctl-register@*.service' || true
  systemctl disable etcdctl-register@.service || true
  systemctl disable --now etcdctl-containers.service etcdctl-template.service || true
  systemctl disable --now etcd.service || true
fi

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi

%posttrans
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  systemctl try-restart etcd.service || true
fi

%files
%defattr(-,root,root,-)
%dir /etc/etcd
%config(noreplace) /etc/etcd/etcd.conf
%config(noreplace) /etc/default/etcd
%dir %attr(0700,etcd,etcd) /var/lib/etcd
/usr/bin/*
/usr/lib/systemd/system/*.service
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/etch
%doc /usr/share/doc/etch
%license /usr/share/licenses/etcd
%doc /usr/share/man/man1/*
