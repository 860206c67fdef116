# The files that `make install` installs besides the compiled programs: scripts, shell completions and examples.
# If configure was given a systemd unit directory, it also installs the units and the files that create their user and
# directories.
bin_SCRIPTS = scripts/holdfast-backup scripts/holdfast-rolling
CLEANFILES += $(bin_SCRIPTS)
scripts/holdfast-backup: $(srcdir)/deploy/backup
	$(AM_V_GEN)$(MKDIR_P) scripts && cp $(srcdir)/deploy/backup $@
scripts/holdfast-rolling: $(srcdir)/deploy/rolling
	$(AM_V_GEN)$(MKDIR_P) scripts && cp $(srcdir)/deploy/rolling $@

bashcompletiondir = $(datadir)/bash-completion/completions
bashcompletion_DATA = deploy/completion/holdfastctl
zshcompletiondir = $(datadir)/zsh/site-functions
zshcompletion_DATA = deploy/completion/_holdfastctl
fishcompletiondir = $(datadir)/fish/vendor_completions.d
fishcompletion_DATA = deploy/completion/holdfastctl.fish

examplesdir = $(docdir)/examples
examples_DATA = \
	deploy/backup.conf \
	deploy/holdfast.conf \
	deploy/notify.conf \
	deploy/dns/q.example.net.zone \
	deploy/grafana/holdfast.json \
	deploy/haproxy/haproxy.cfg \
	deploy/prometheus/holdfast.rules.test.yml \
	deploy/prometheus/holdfast.rules.yml \
	deploy/prometheus/prometheus.yml

if HAVE_SYSTEMD
systemdsystemunit_DATA = units/holdfast.service units/holdfast-backup.service deploy/systemd/holdfast-backup.timer \
	units/holdfast-notify.service units/holdfast-forward@.service
sysusersdir = $(prefix)/lib/sysusers.d
sysusers_DATA = deploy/systemd/holdfast-users.conf
tmpfilesdir = $(prefix)/lib/tmpfiles.d
tmpfiles_DATA = deploy/systemd/holdfast-data.conf
endif

# The units contain the absolute paths of their programs.
CLEANFILES += units/holdfast.service units/holdfast-backup.service units/holdfast-notify.service units/holdfast-forward@.service
units/holdfast.service: $(srcdir)/deploy/systemd/holdfast.service Makefile
	$(AM_V_GEN)$(MKDIR_P) units && \
	    sed 's|/usr/local/sbin/|$(sbindir)/|' $(srcdir)/deploy/systemd/holdfast.service >$@.new && mv $@.new $@
units/holdfast-backup.service: $(srcdir)/deploy/systemd/holdfast-backup.service Makefile
	$(AM_V_GEN)$(MKDIR_P) units && \
	    sed 's|/usr/local/bin/|$(bindir)/|' $(srcdir)/deploy/systemd/holdfast-backup.service >$@.new && mv $@.new $@
units/holdfast-notify.service: $(srcdir)/deploy/systemd/holdfast-notify.service Makefile
	$(AM_V_GEN)$(MKDIR_P) units && \
	    sed 's|/usr/local/bin/|$(bindir)/|' $(srcdir)/deploy/systemd/holdfast-notify.service >$@.new && mv $@.new $@
units/holdfast-forward@.service: $(srcdir)/deploy/systemd/holdfast-forward@.service Makefile
	$(AM_V_GEN)$(MKDIR_P) units && \
	    sed 's|/usr/local/bin/|$(bindir)/|' $(srcdir)/deploy/systemd/holdfast-forward@.service >$@.new && mv $@.new $@
