# Implements `make warnings` in the build directory. CHECK is a compiler command that checks each C file below srcdir.
# A file without warnings is checked again only if it, one of its headers or CHECK changes.
MAKEFLAGS += --no-builtin-rules
sources := $(shell cd $(srcdir) && find src raft cluster tests -name node_modules -prune -o -name '*.c' -print)
directory := warnings/$(firstword $(shell { $(firstword $(CHECK)) --version; echo '$(CHECK)'; } | cksum))
marks := $(sources:%.c=$(directory)/%.ok)

.PHONY: all
all: $(marks)

# The library's examples include its header in the way that an installed program does.
$(directory)/src/client/examples/%.ok: includes := -I$(srcdir)/src/client

$(directory)/%.ok: $(srcdir)/%.c
	@mkdir -p $(@D) && rm -f $@ && $(CHECK) $(includes) -fsyntax-only -MMD -MP -MT $@ -MF $(@:.ok=.d) $< && touch $@

-include $(marks:.ok=.d)
