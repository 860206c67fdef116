# What `make warnings` does, in the build's folder: CHECK, a compiler with its options, reads each C file below srcdir.
# A file that it had nothing to say about is read again when it, a header of it or CHECK has changed.
MAKEFLAGS += --no-builtin-rules
sources := $(shell cd $(srcdir) && find src raft cluster tests -name node_modules -prune -o -name '*.c' -print)
folder := warnings/$(firstword $(shell { $(firstword $(CHECK)) --version; echo '$(CHECK)'; } | cksum))
marks := $(sources:%.c=$(folder)/%.ok)

.PHONY: all
all: $(marks)

$(folder)/%.ok: $(srcdir)/%.c
	@mkdir -p $(@D) && rm -f $@ && $(CHECK) -fsyntax-only -MMD -MP -MT $@ -MF $(@:.ok=.d) $< && touch $@

-include $(marks:.ok=.d)
