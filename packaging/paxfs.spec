# The RPM package, for distributions with GCC 16 and CMake 4.4. In a checkout, run:
#
#   git archive --prefix=paxfs-VERSION/ -o paxfs-VERSION.tar.gz HEAD
#   rpmbuild -tb paxfs-VERSION.tar.gz --define "lmdb_source DIR"
#
# LMDB is linked statically. DIR is the absolute path of libraries/liblmdb in an LMDB 0.9 release.
# Without lmdb_source, the build needs the system's liblmdb.a.

Name:           paxfs
Version:        1.1.0
Release:        1%{?dist}
Summary:        Replicated POSIX filesystem for small clusters
License:        Apache-2.0 AND OLDAP-2.8
Source0:        %{name}-%{version}.tar.gz
ExclusiveArch:  x86_64 aarch64

BuildRequires:  cmake >= 4.4
BuildRequires:  gcc >= 16
BuildRequires:  msgpack-devel
BuildRequires:  pkgconfig(fuse3) >= 3.14
BuildRequires:  pkgconfig(libmicrohttpd)
BuildRequires:  pkgconfig(json-c)
BuildRequires:  pkgconfig(libnghttp2)
BuildRequires:  pkgconfig(libprotobuf-c)
BuildRequires:  pkgconfig(libseccomp)
BuildRequires:  protobuf-c-compiler
BuildRequires:  pkgconfig(libuv)
BuildRequires:  pkgconfig(libxxhash)
BuildRequires:  pkgconfig(openssl) >= 3.0
BuildRequires:  systemd-rpm-macros
BuildRequires:  uthash-devel
%if %{undefined lmdb_source}
BuildRequires:  pkgconfig(lmdb) >= 0.9.24
%endif

Provides:       bundled(lmdb)
Requires:       fuse3
Requires:       util-linux
Requires(pre):  coreutils grep sed
Requires(post): coreutils gawk grep util-linux
Requires(preun): coreutils gawk grep
Requires(postun): gawk grep
# For chattr, which clears the immutable flag of a mount point.
Recommends:     e2fsprogs
# For the reports of paxfs-check.
Suggests:       /usr/sbin/sendmail curl

%description
Every host mounts paxfs through FUSE and normally stores a full copy. Changes
are ordered by Multi-Paxos, so the filesystem stays available when a minority
of the hosts crashes, hangs or is partitioned.

%prep
%autosetup

%build
%cmake -DBUILD_TESTING=OFF -DPAXFS_WERROR=OFF -DCMAKE_INSTALL_SBINDIR=%{_sbindir} \
    %{?lmdb_source:"-DPAXFS_LMDB_SOURCE_DIR=%{lmdb_source}"}
%cmake_build

# The scriptlets are the scripts of the Debian package, behind a line that translates the arguments.
# An upgrade restarts each daemon and keeps its mount. A removal stops the daemons and keeps their
# state, and installing again starts them. The usual systemd macros would miss the daemons that are
# not services, and would disable the units that `paxfs init` has enabled.
scriptlet() {
    { echo "$2"; sed -e 1d -e 's/%%/%%%%/g' "packaging/$1"; } >"$1.scriptlet"
}
scriptlet preinst 'set -- install'
scriptlet postinst 'set -- configure'
scriptlet prerm '[ "$1" -eq 0 ] || exit 0; set -- remove'
scriptlet postrm '[ "$1" -eq 0 ] || exit 0; set -- remove'

%install
%cmake_install
rm %{buildroot}%{_datadir}/doc/paxfs/copyright

%pre -f preinst.scriptlet

%post -f postinst.scriptlet

%preun -f prerm.scriptlet

%postun -f postrm.scriptlet

%files
%license LICENSE packaging/copyright
%doc %{_datadir}/doc/paxfs/
%if "%{_sbindir}" != "%{_bindir}"
%{_bindir}/paxfs
%endif
%{_bindir}/paxfs-when-active
%{_sbindir}/fence_paxfs
%{_sbindir}/mount.fuse.paxfs
%{_sbindir}/mount.paxfs
%{_sbindir}/paxfs
%{_sbindir}/paxfs-check
%{_sbindir}/paxfs-docker
%{_sbindir}/paxfs-holder
%{_sbindir}/paxfs-csi
%{_sbindir}/paxfsd
%{_prefix}/lib/systemd/system-generators/paxfs-fstab-generator
%{_unitdir}/paxfs-docker-announce.service
%{_unitdir}/paxfs-docker.service
%{_unitdir}/paxfs-docker.socket
%{_unitdir}/paxfs-backup@.service
%{_unitdir}/paxfs-backup@.timer
%{_unitdir}/paxfs-check.service
%{_unitdir}/paxfs-check.timer
%{_unitdir}/paxfs-monitor@.service
%{_unitdir}/paxfsd.service
%{_unitdir}/paxfsd@.service
%{_unitdir}/paxfs-csi.service
%{_datadir}/bash-completion/completions/paxfs
%{_datadir}/paxfs/
%{_mandir}/man1/*.1*
%{_mandir}/man7/*.7*
%{_mandir}/man8/*.8*
