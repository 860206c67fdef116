/* Remembers the keys that a node has applied at startup, so that a restart does not undo their
 * deletion, rotation or restriction. The stamp is the file that DEFINITIONS_STAMP_VARIABLE names,
 * and has the SHA-256 of each key's definition and secret. Without that variable, the functions do
 * nothing. They return false with errno set if they cannot access the stamp. */
#ifndef HF_CTL_COMMANDS_DEFINITIONS_STAMP_H
#define HF_CTL_COMMANDS_DEFINITIONS_STAMP_H

#include "ctl/commands/definitions/definitions_file.h"

#define DEFINITIONS_STAMP_VARIABLE "HOLDFAST_APPLIED_KEYS"

/* Returns true if a node runs this command at its start. */
bool definitions_stamp_is_used(void);

/* Deselects the keys that have not changed in the file since the stamp was written. */
bool definitions_stamp_read(struct definitions *file) MUST_USE;

/* Replaces the stamp with the keys of the file. */
bool definitions_stamp_write(const struct definitions *file) MUST_USE;

#endif
