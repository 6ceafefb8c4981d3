# Builds the .rpm from the files in %%{tree}. packaging/release/packages prepares them, and also defines %%{version} and %%{scripts}.
Name: chrono-flow
Version: %{version}
Release: 1
Summary: A job scheduler: cron for one machine or many
License: MIT OR Apache-2.0
Requires: systemd

%description
Chrono-Flow runs commands and HTTP requests on a schedule, on one machine or on many. Each job runs when it is due, or the history says why
it did not. This stays true when a machine dies.

%install
cp -a %{tree}/. %{buildroot}

%post
%(cat %{scripts}/after-install)

%preun
%(cat %{scripts}/before-remove)

%postun
%(cat %{scripts}/after-remove)

%files
%attr(755, root, root) /usr/bin/chrono-flow
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/chrono-flow.conf
/usr/share/bash-completion/completions/chrono-flow
# The package includes these folders, because no other package owns them if fish or zsh is not installed.
/usr/share/fish
/usr/share/zsh
/usr/share/man/man1/*
/usr/share/doc/chrono-flow
%dir %attr(755, root, root) /etc/chrono-flow
%config(noreplace) /etc/chrono-flow/*
