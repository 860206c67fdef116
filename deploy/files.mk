# The files that `make install` installs besides the compiled programs: holdfast-rolling, shell completions and examples.
# If configure was given a systemd unit directory, it also installs the unit and the files that create its user and data
# directory.
bin_SCRIPTS = scripts/holdfast-rolling
CLEANFILES += $(bin_SCRIPTS)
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
	deploy/holdfast.conf \
	deploy/dns/q.example.net.zone \
	deploy/grafana/holdfast.json \
	deploy/haproxy/haproxy.cfg \
	deploy/prometheus/holdfast.rules.test.yml \
	deploy/prometheus/holdfast.rules.yml \
	deploy/prometheus/prometheus.yml

if HAVE_SYSTEMD
systemdsystemunit_DATA = units/holdfast.service
sysusersdir = $(prefix)/lib/sysusers.d
sysusers_DATA = deploy/systemd/holdfast-users.conf
tmpfilesdir = $(prefix)/lib/tmpfiles.d
tmpfiles_DATA = deploy/systemd/holdfast-data.conf
endif

# The unit contains the absolute path of holdfastd.
CLEANFILES += units/holdfast.service
units/holdfast.service: $(srcdir)/deploy/systemd/holdfast.service Makefile
	$(AM_V_GEN)$(MKDIR_P) units && \
	    sed 's|/usr/local/sbin/|$(sbindir)/|' $(srcdir)/deploy/systemd/holdfast.service >$@.new && mv $@.new $@
